package auth

import (
	"fmt"
	"net/netip"
	"testing"
	"time"
)

// An address has 20 guesses and regains one every ten seconds. Only new wrong tokens use them up, and
// a token that the address has used is exempt, also after a reload.
func TestGuessesOverTime(t *testing.T) {
	tokens := []Token{testToken("known", "known", Lock), testToken("new", "new", Lock), testToken("early", "early", Lock)}
	g := NewGuard(tokens)
	expect := func(after time.Duration, secret, want string) {
		t.Helper()
		c, err := g.Identify([]byte(secret), testAddr, testStart.Add(after))
		got := c.Name()
		if err != nil {
			got += err.Error()
		}
		if got != want {
			t.Fatalf("%q after %v: got %q, want %q", secret, after, got, want)
		}
	}
	const unknown, missing = "unknown auth token", "this node requires an auth token, and none was sent"
	blocked := func(seconds int) string {
		return fmt.Sprintf("too many different wrong auth tokens from this address: retry in %d s", seconds)
	}
	guess := func(after time.Duration, n int) {
		t.Helper()
		for i := range n {
			expect(after, fmt.Sprint(after, "/", i), unknown)
		}
	}
	expect(0, "known", "known")
	g.Identify([]byte("known"), netip.MustParseAddr("192.0.2.2"), testStart)
	if len(g.limiter.byAddress) != 0 {
		t.Error("an address without a wrong guess is tracked")
	}
	guess(0, maxGuesses-1)
	guess(0, maxGuesses-1) // the same ones
	expect(0, "", missing)
	expect(0, "early", "early")
	expect(0, "last", unknown)

	g.Replace(append(tokens, testToken("late", "0s/0", Lock)))
	expect(time.Second/2, "0s/0", blocked(10)) // a wrong guess that has become right
	expect(time.Second/2, "one more", blocked(10))
	expect(9500*time.Millisecond, "new", blocked(1))
	expect(9500*time.Millisecond, "last", unknown)
	expect(9500*time.Millisecond, "", missing)
	expect(9500*time.Millisecond, "known", "known")
	expect(-time.Hour, "new", blocked(3611)) // an earlier time restores nothing

	guess(15*time.Second, 1)
	expect(15500*time.Millisecond, "new", blocked(5))
	guess(40*time.Second, 3)
	expect(40500*time.Millisecond, "new", blocked(10))
	guess(time.Hour, maxGuesses)
	expect(time.Hour+time.Second/2, "new", blocked(10))

	expect(2*time.Hour, "new", "new")
	if len(g.limiter.byAddress) != 0 {
		t.Error("an address is still tracked after its guesses have expired")
	}
}

func TestLimiterKey(t *testing.T) {
	for addr, want := range map[string]string{
		"192.0.2.1": "192.0.2.1", "::ffff:192.0.2.1": "192.0.2.1", "2001:db8:1:2:3:4:5:6": "2001:db8:1:2::", "fe80::1%eth0": "fe80::",
	} {
		if got := limiterKey(netip.MustParseAddr(addr)).String(); got != want {
			t.Errorf("%s counts as %s, want %s", addr, got, want)
		}
	}
	g := NewGuard(nil)
	for i := range maxGuesses + 1 {
		_, err := g.Identify([]byte{byte(i)}, netip.MustParseAddr(fmt.Sprint("2001:db8::", i+1)), testStart)
		if blocked := err.(*Refused).Wait > 0; blocked != (i == maxGuesses) {
			t.Errorf("guess %d from one /64: %v", i, err)
		}
	}
}

func numberedAddr(i int) netip.Addr {
	return netip.AddrFrom4([4]byte{10, byte(i >> 16), byte(i >> 8), byte(i)})
}

// A full limiter forgets the addresses whose guesses have expired, and others only until a tenth is
// free.
func TestEviction(t *testing.T) {
	for expired, want := range map[int]int{0: maxTrackedAddresses * 9 / 10, maxTrackedAddresses / 2: maxTrackedAddresses / 2} {
		var l guessLimiter
		for i := range maxTrackedAddresses {
			at := testStart
			if i < expired {
				at = at.Add(-guessInterval)
			}
			l.recordAttempt(numberedAddr(i), Hash{}, true, at)
		}
		if len(l.byAddress) != maxTrackedAddresses {
			t.Errorf("%d addresses before the limiter is full", len(l.byAddress))
		}
		l.recordAttempt(testAddr, Hash{}, true, testStart)
		if len(l.byAddress) != want+1 || l.byAddress[testAddr] == nil || expired > 0 && l.byAddress[numberedAddr(0)] != nil {
			t.Errorf("with %d expired, %d addresses are left, want %d", expired, len(l.byAddress), want+1)
		}
	}
}

func TestKnownAddressesAreLimited(t *testing.T) {
	var s addressSet
	for i := range maxKnownAddresses + 1 {
		s.add(numberedAddr(i))
	}
	if !s.has(numberedAddr(0)) || !s.has(numberedAddr(maxKnownAddresses-1)) || s.has(numberedAddr(maxKnownAddresses)) {
		t.Errorf("%d addresses are known", len(s.addrs))
	}
}
