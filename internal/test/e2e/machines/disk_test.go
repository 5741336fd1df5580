//go:build machines

package machines

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
)

const blockBytes = 4096

// Constants of the network block device (NBD) protocol, with its oldstyle handshake.
const (
	nbdGreeting   = "NBDMAGIC\x00\x00\x42\x02\x81\x86\x12\x53"
	nbdCanFlush   = 1<<0 | 1<<2
	nbdReplyMagic = 0x67446698

	nbdRead, nbdWrite, nbdFlush = 0, 1, 3
)

var errPowerCut = errors.New("the power was cut")

// disk is a block device with a volatile write cache.
type disk struct {
	flushesLeft atomic.Int64 // if positive, the power fails during the last of these flushes

	// Owned by serve while it runs.
	durable   []byte
	unflushed []block
}

type block struct {
	offset uint64
	data   []byte
}

// newDisk returns a disk with an empty ext4 file system.
func newDisk(t *testing.T) *disk {
	path := filepath.Join(t.TempDir(), "disk")
	mustRun(t, exec.Command("mke2fs", "-q", "-t", "ext4", "-b", fmt.Sprint(blockBytes), "-E", "lazy_itable_init=0", path, "64M"))
	image, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return &disk{durable: image}
}

// serve answers QEMU's requests until it exits or the power fails.
func (d *disk) serve(conn io.ReadWriter) error {
	visible := slices.Clone(d.durable)
	out := binary.BigEndian.AppendUint64([]byte(nbdGreeting), uint64(len(visible)))
	out = binary.BigEndian.AppendUint32(out, nbdCanFlush)
	out = append(out, make([]byte, 124)...) // reserved
	for {
		if _, err := conn.Write(out); err != nil {
			return err
		}
		var r struct {
			Magic          uint32
			Flags, Command uint16
			Handle, Offset uint64
			Length         uint32
		}
		if err := binary.Read(conn, binary.BigEndian, &r); err != nil {
			return err
		}
		out = binary.BigEndian.AppendUint32(out[:0], nbdReplyMagic)
		out = binary.BigEndian.AppendUint32(out, 0) // no error
		out = binary.BigEndian.AppendUint64(out, r.Handle)
		switch data := visible[r.Offset:][:r.Length]; r.Command {
		case nbdRead:
			out = append(out, data...)
		case nbdWrite:
			if _, err := io.ReadFull(conn, data); err != nil {
				return err
			}
			d.cache(r.Offset, data)
		case nbdFlush:
			left := d.flushesLeft.Add(-1)
			if left == 0 {
				return errPowerCut
			}
			d.flush()
		default:
			return fmt.Errorf("NBD command %d", r.Command)
		}
	}
}

func (d *disk) cache(offset uint64, data []byte) {
	for chunk := range slices.Chunk(slices.Clone(data), blockBytes) {
		d.unflushed = append(d.unflushed, block{offset, chunk})
		offset += blockBytes
	}
}

func (d *disk) flush() {
	for _, b := range d.unflushed {
		copy(d.durable[b.offset:], b.data)
	}
	d.unflushed = nil
}

// losePower drops about half of the unflushed blocks, and returns how many.
func (d *disk) losePower(random *rand.Rand) int {
	before := len(d.unflushed)
	d.unflushed = slices.DeleteFunc(d.unflushed, func(block) bool { return random.IntN(2) == 0 })
	dropped := before - len(d.unflushed)
	d.flush()
	return dropped
}
