//go:build linux

package main

import (
	"crypto/tls"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
)

// server is the process that receives the load of one run.
type server struct {
	addr, httpAddr string
	cmd            *exec.Cmd   // nil until it is spawned
	tls            *tls.Config // for its clients; nil without TLS
	certificateDir string      // empty without TLS
	reservations   []int       // sockets that hold its ports
	standbys       []*server   // the other nodes of its cluster
}

// serverStarter starts a server and returns when it is ready.
type serverStarter func(*server) error

func floorStarter(kind string) serverStarter {
	return func(s *server) error {
		s.addr = s.reserveAddr()
		if err := s.spawn([]string{floorServerEnv + "=" + kind + " " + s.addr}, "/proc/self/exe"); err != nil {
			return err
		}
		return retryUntilReady(s.checkListening)
	}
}

func startRedis(s *server) error { return s.startRedis("--appendonly", "no") }

func startDurableRedis(s *server) error {
	return s.startRedis("--appendonly", "yes", "--appendfsync", "always")
}

func (s *server) startRedis(args ...string) error {
	s.addr = s.reserveAddr()
	host, port, _ := net.SplitHostPort(s.addr)
	if err := s.spawn(nil, "redis-server", append(args, "--bind", host, "--port", port, "--save", "")...); err != nil {
		return err
	}
	return retryUntilReady(s.checkListening)
}

// inMemory turns a node's journal off.
const inMemory = "HOLDFAST_JOURNAL=off"

// holdfastStarter returns a starter for a single node.
func holdfastStarter(program string, settings ...string) serverStarter {
	return func(s *server) error {
		program, err := filepath.Abs(program)
		if err != nil {
			return err
		}
		s.addr, s.httpAddr = s.reserveAddr(), s.reserveAddr()
		if err := s.spawn(append(s.nodeSettings(), settings...), program); err != nil {
			return err
		}
		return retryUntilReady(s.checkReady)
	}
}

// nodeSettings returns the environment of a single node on s's addresses.
func (s *server) nodeSettings() []string {
	return []string{"HOLDFAST_NATIVE_ADDR=" + s.addr, "HOLDFAST_HTTP_ADDR=" + s.httpAddr, "HOLDFAST_LOG_LEVEL=error", "HOLDFAST_DATA_DIR=data"}
}

// viaHTTPPort wraps start to direct the load at the node's HTTP port.
func viaHTTPPort(start serverStarter) serverStarter {
	return func(s *server) error {
		err := start(s)
		s.addr = s.httpAddr
		return err
	}
}

// spawn starts a process in an empty directory, with env as its whole environment.
func (s *server) spawn(env []string, program string, args ...string) (err error) {
	cmd := exec.Command(program, args...)
	cmd.Env, cmd.Stderr = append([]string{}, env...), os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if cmd.Dir, err = os.MkdirTemp("", "holdfast-compare-"); err != nil {
		return err
	}
	s.cmd = cmd
	return cmd.Start()
}

func (s *server) stop() {
	defer os.RemoveAll(s.certificateDir)
	for _, standby := range s.standbys {
		standby.stop()
	}
	if cmd := s.cmd; cmd != nil {
		if cmd.Process != nil {
			cmd.Process.Kill()
			cmd.Wait()
		}
		os.RemoveAll(cmd.Dir)
	}
	for _, fd := range s.reservations {
		syscall.Close(fd)
	}
	s.reservations = nil
}

func (s *server) procStat() (procfs.ProcStat, error) {
	p, err := procfs.NewProc(s.cmd.Process.Pid)
	if err != nil {
		return procfs.ProcStat{}, err
	}
	return p.Stat()
}

func (s *server) dial() (net.Conn, error) {
	dialer := &net.Dialer{Timeout: ioTimeout}
	if s.tls != nil {
		return tls.DialWithDialer(dialer, "tcp", s.addr, s.tls)
	}
	return dialer.Dial("tcp", s.addr)
}

func (s *server) checkListening() error {
	nc, err := s.dial()
	if err != nil {
		return err
	}
	return nc.Close()
}

func (s *server) checkReady() error { return s.probe("/readyz") }

// probe returns nil if a GET of path gets status 200.
func (s *server) probe(path string) error {
	target := "http://" + s.httpAddr + path
	if s.tls != nil {
		target = "https://" + s.httpAddr + path
	}
	transport := &http.Transport{TLSClientConfig: s.tls, DisableKeepAlives: true}
	res, err := (&http.Client{Timeout: ioTimeout, Transport: transport}).Get(target)
	if err != nil {
		return err
	}
	res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", target, res.Status)
	}
	return nil
}

func retryUntilReady(ready func() error) error {
	for begin := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		if err := ready(); err == nil || time.Since(begin) > ioTimeout {
			return err
		}
	}
}

// reserveAddr returns an address whose port the kernel gives to nobody else until s stops. Its socket
// never listens, and SO_REUSEADDR lets the server bind beside it.
func (s *server) reserveAddr() string {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		log.Fatal(err)
	}
	s.reservations = append(s.reservations, fd)
	if err := syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1); err != nil {
		log.Fatal(err)
	}
	if err := syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		log.Fatal(err)
	}
	name, err := syscall.Getsockname(fd)
	if err != nil {
		log.Fatal(err)
	}
	return fmt.Sprint("127.0.0.1:", name.(*syscall.SockaddrInet4).Port)
}

// describeMachine describes the hardware and software versions, omitting what it cannot read.
func describeMachine() string {
	text := fmt.Sprintf("%d CPUs", runtime.NumCPU())
	if fs, err := procfs.NewDefaultFS(); err == nil {
		if cpus, _ := fs.CPUInfo(); len(cpus) > 0 {
			text += " (" + cpus[0].ModelName + ")"
		}
	}
	text += ", " + runtime.Version()
	out, _ := exec.Command("redis-server", "--version").Output()
	if m := regexp.MustCompile(`v=(\S+)`).FindSubmatch(out); m != nil {
		text += ", Redis " + string(m[1])
	}
	return text
}
