//go:build linux

package main

import (
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
)

// server is the processes of one run. The first receives the load.
type server struct {
	addr, httpAddr string
	processes      []*exec.Cmd
}

// starter starts the processes and returns when they are ready.
type starter func(*server) error

func floor(kind string) starter {
	return func(s *server) error {
		s.addr = freeAddrs(1)[0]
		if err := s.spawn([]string{floorVariable + "=" + kind + " " + s.addr}, "/proc/self/exe"); err != nil {
			return err
		}
		return await(s.dial)
	}
}

func redis(s *server) error {
	s.addr = freeAddrs(1)[0]
	host, port, _ := net.SplitHostPort(s.addr)
	if err := s.spawn(nil, "redis-server", "--bind", host, "--port", port, "--save", "", "--appendonly", "no"); err != nil {
		return err
	}
	return await(s.dial)
}

// holdfast starts a node or a cluster. A node is ready when it is active or in sync.
func holdfast(program string, nodes int, settings ...string) starter {
	return func(s *server) error {
		program, err := filepath.Abs(program)
		if err != nil {
			return err
		}
		addrs := freeAddrs(2 * nodes)
		native, web := addrs[:nodes], addrs[nodes:]
		s.addr, s.httpAddr = native[0], web[0]
		common := slices.Concat(settings, clusterSettings(web), []string{"HOLDFAST_LOG_LEVEL=error", "HOLDFAST_DATA_DIR=data"})
		for i := range nodes {
			own := []string{fmt.Sprint("HOLDFAST_NODE=n", i), "HOLDFAST_NATIVE_ADDR=" + native[i], "HOLDFAST_HTTP_ADDR=" + web[i]}
			if err := s.spawn(append(own, common...), program); err != nil {
				return err
			}
		}
		return await(func() error { return errors.Join(probe(web[0]+"/active"), probe(web[nodes-1]+"/readyz")) })
	}
}

func clusterSettings(web []string) []string {
	if len(web) == 1 {
		return nil
	}
	var peers []string
	for i, addr := range web {
		peers = append(peers, fmt.Sprintf("n%d=http://%s", i, addr))
	}
	return []string{"HOLDFAST_PEERS=" + strings.Join(peers, ","), "HOLDFAST_CLUSTER_SECRET=" + rand.Text()}
}

// httpPort directs the load at a node's HTTP port.
func httpPort(start starter) starter {
	return func(s *server) error {
		err := start(s)
		s.addr = s.httpAddr
		return err
	}
}

// spawn starts a process in an empty directory, with no other environment than env.
func (s *server) spawn(env []string, program string, args ...string) (err error) {
	cmd := exec.Command(program, args...)
	cmd.Env, cmd.Stderr = append([]string{}, env...), os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if cmd.Dir, err = os.MkdirTemp("", "holdfast-compare-"); err != nil {
		return err
	}
	s.processes = append(s.processes, cmd)
	return cmd.Start()
}

func (s *server) stop() {
	for _, cmd := range s.processes {
		if cmd.Process != nil {
			cmd.Process.Kill()
			cmd.Wait()
		}
		os.RemoveAll(cmd.Dir)
	}
}

func (s *server) usage() (procfs.ProcStat, error) {
	p, err := procfs.NewProc(s.processes[0].Process.Pid)
	if err != nil {
		return procfs.ProcStat{}, err
	}
	return p.Stat()
}

func (s *server) dial() error {
	nc, err := net.DialTimeout("tcp", s.addr, patience)
	if err != nil {
		return err
	}
	return nc.Close()
}

func probe(target string) error {
	res, err := (&http.Client{Timeout: patience}).Get("http://" + target)
	if err != nil {
		return err
	}
	res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", target, res.Status)
	}
	return nil
}

func await(ready func() error) error {
	for begin := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		if err := ready(); err == nil || time.Since(begin) > patience {
			return err
		}
	}
}

func freeAddrs(n int) (addrs []string) {
	for range n {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			log.Fatal(err)
		}
		defer ln.Close()
		addrs = append(addrs, ln.Addr().String())
	}
	return addrs
}

// machine describes the hardware and versions; what it cannot read it leaves out.
func machine() string {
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
