//go:build linux

package cluster

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"holdfast/internal/test/harness"

	"golang.org/x/sys/unix"
)

const (
	packetBytes  = 1500
	queuePackets = 1000    // Linux's default for an interface
	maxInTransit = 1 << 16 // packets on the way to one site
)

// site is a network namespace whose packets pass through a router in the test's process. Site i has the
// addresses 10.78.i.1 and 10.78.i.2, and a name that resolves to both.
type site struct {
	*netNamespace
	name, ip  string
	hostsFile string
	device    *os.File
	delay     time.Duration // of the packets to this site
	inTransit chan packet

	mu          sync.Mutex // guards what follows
	bitRate     float64    // of the packets to this site; 0 is unlimited
	freeAt      time.Time  // when its queue will be empty
	longestWait time.Duration
}

type packet struct {
	data []byte
	due  time.Time
}

// newSites returns n sites with the same round trip between any two.
func newSites(t *testing.T, n int, roundTrip time.Duration) (sites []*site) {
	t.Helper()
	harness.NeedRoot(t, "network namespaces")
	harness.Need(t, "ip")
	hostsFile, hosts := filepath.Join(t.TempDir(), "hosts"), ""
	var router sync.WaitGroup
	t.Cleanup(router.Wait)
	for i := range n {
		s := &site{netNamespace: newNetNamespace(t), name: fmt.Sprintf("site%d.test", i), ip: fmt.Sprintf("10.78.%d.1", i),
			hostsFile: hostsFile, delay: roundTrip / 2, inTransit: make(chan packet, maxInTransit)}
		if err := s.runInside(s.openDevice); err != nil {
			t.Fatalf("make a TUN device: %v", err)
		}
		t.Cleanup(func() { s.device.Close() })
		s.runCommand(fmt.Sprintf(`link set lo up
			link set wan up txqueuelen 10000
			address add 10.78.%d.1/24 dev wan
			address add 10.78.%[1]d.2/24 dev wan
			route add 10.78.0.0/16 dev wan congctl cubic`, i)+"\n", "ip", "-batch", "-") // Linux's default, which fills any queue
		hosts += fmt.Sprintf("10.78.%d.1 %s\n10.78.%[1]d.2 %s\n", i, s.name)
		sites = append(sites, s)
	}
	if err := os.WriteFile(hostsFile, []byte(hosts), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, s := range sites {
		router.Go(func() { s.routeOutgoing(sites) })
		router.Go(s.deliverIncoming)
	}
	return sites
}

func (s *site) openDevice() error {
	request, err := unix.NewIfreq("wan")
	if err != nil {
		return err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		return errors.Join(err, unix.Close(fd))
	}
	s.device = os.NewFile(uintptr(fd), "wan")
	return nil
}

// routeOutgoing passes the site's IPv4 packets to their destinations, until its device is closed.
func (s *site) routeOutgoing(sites []*site) {
	const subnetOffset = 18 // the third byte of the destination
	for buf := make([]byte, 1<<16); ; {
		n, err := s.device.Read(buf)
		if err != nil {
			return
		}
		if to := int(buf[subnetOffset]); buf[0]>>4 == 4 && to < len(sites) {
			sites[to].enqueue(slices.Clone(buf[:n]))
		}
	}
}

// enqueue sends a packet on its way to the site, or drops it if the queue is full.
func (s *site) enqueue(data []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	wait := max(time.Until(s.freeAt), 0)
	if s.bitRate > 0 {
		if wait.Seconds()*s.bitRate > queuePackets*packetBytes*8 {
			return
		}
		s.longestWait = max(s.longestWait, wait)
		wait += time.Duration(float64(len(data)) * 8 / s.bitRate * float64(time.Second))
	}
	s.freeAt = time.Now().Add(wait)
	select {
	case s.inTransit <- packet{data, s.freeAt.Add(s.delay)}:
	default:
	}
}

func (s *site) deliverIncoming() {
	for ended := s.t.Context().Done(); ; {
		select {
		case p := <-s.inTransit:
			time.Sleep(time.Until(p.due))
			s.device.Write(p.data)
		case <-ended:
			return
		}
	}
}

// limitRate sets the rate at which the site receives.
func (s *site) limitRate(bitsPerSecond float64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.bitRate = bitsPerSecond
}

// takeLongestWait returns the longest time that a packet has spent in the site's queue since the last call.
func (s *site) takeLongestWait() (wait time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	wait, s.longestWait = s.longestWait, 0
	return wait
}

// startCommand starts cmd at the site, in a mount namespace of its own in which the sites' names resolve.
func (s *site) startCommand(cmd *exec.Cmd) error {
	return s.runInside(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
			return err
		}
		if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
			return err
		}
		if err := unix.Mount(s.hostsFile, "/etc/hosts", "", unix.MS_BIND, ""); err != nil {
			return err
		}
		return cmd.Start()
	})
}
