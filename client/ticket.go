package client

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"sync"
	"sync/atomic"

	"holdfast/wire"
)

// ticketSource generates tickets. Each processor has its own batch: with a shared one, callers
// would queue behind a goroutine that was preempted while using it.
type ticketSource struct {
	batches sync.Pool
	repeats atomic.Uint64
}

// nextAttempt returns the number for a repeated acquire, by which a node recognizes an earlier
// request that arrives late. A caller's ticket gets none, because other processes may use it.
func (s *ticketSource) nextAttempt(userTicket bool) uint64 {
	if userTicket {
		return 0
	}
	return 1 + s.repeats.Add(1) // the first request counts as 1
}

func (s *ticketSource) next() wire.Ticket {
	b := s.getBatch()
	defer s.batches.Put(b)
	return b.next()
}

// getBatch returns a batch for generating several tickets. The caller puts it back into batches.
func (s *ticketSource) getBatch() *ticketBatch {
	if b, _ := s.batches.Get().(*ticketBatch); b != nil {
		return b
	}
	return new(ticketBatch)
}

// ticketBatch buffers the key stream of AES in counter mode, under a key from crypto/rand that is
// replaced after 1,024 tickets. Reading the system's generator instead costs 140 ns per ticket, at
// any read size. (A virtual machine that is cloned while running may share the rest of a key's
// tickets with its clone.)
type ticketBatch struct {
	bytes       [64 * wire.TicketBytes]byte
	unused      int // bytes[:unused] is not handed out yet; the rest is zero
	stream      cipher.Stream
	refillsLeft int // refills before the next key
}

const refillsPerKey = 16

func (b *ticketBatch) next() (t wire.Ticket) {
	for t.IsZero() { // a zero ticket means no ticket
		if b.unused == 0 {
			b.refill()
		}
		b.unused -= wire.TicketBytes
		last := b.bytes[b.unused:][:wire.TicketBytes]
		t = wire.Ticket(last)
		clear(last) // keep no copy of a ticket that was handed out
	}
	return t
}

func (b *ticketBatch) refill() {
	if b.refillsLeft == 0 {
		b.rekey()
	}
	b.stream.XORKeyStream(b.bytes[:], b.bytes[:])
	b.unused = len(b.bytes)
	b.refillsLeft--
}

func (b *ticketBatch) rekey() {
	var seed [16 + aes.BlockSize]byte
	rand.Read(seed[:]) // never returns an error; it crashes the program instead
	block, err := aes.NewCipher(seed[:16])
	if err != nil {
		panic("AES-128 takes 16 bytes: " + err.Error())
	}
	b.stream, b.refillsLeft = cipher.NewCTR(block, seed[16:]), refillsPerKey
}
