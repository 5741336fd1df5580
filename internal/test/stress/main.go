//go:build unix

// Command stress is make stress. It repeats a shell command under the conditions of a busy machine:
// a loop competes for the CPU, and the command's process group is stopped again and again.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"
)

// The command runs for a random time in this range between two stalls.
const (
	minGap = 200 * time.Millisecond
	maxGap = 600 * time.Millisecond
)

// stress describes the runs of one command.
type stress struct {
	command string
	times   int
	stall   time.Duration
	timeout time.Duration // of one run
}

func main() {
	times := flag.Int("times", 20, "number of runs")
	stall := flag.Float64("stall", 0.4, "length of a stall in seconds; 0 for none")
	flag.Parse()
	if flag.NArg() != 1 || strings.TrimSpace(flag.Arg(0)) == "" || *times < 1 || *stall < 0 {
		fmt.Fprintln(os.Stderr, "usage: make stress CMD='a command that runs tests' [TIMES=20] [STALL=0.4]")
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	s := stress{command: flag.Arg(0), times: *times, stall: time.Duration(*stall * float64(time.Second)), timeout: 15 * time.Minute}
	if !s.run(ctx, os.Stdout) {
		os.Exit(1)
	}
}

// run reports whether every run passed. It prints the output of those that failed, and of the first,
// which shows whether the command selects any test.
func (s stress) run(ctx context.Context, out io.Writer) bool {
	var busyLoop sync.WaitGroup
	defer busyLoop.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	busyLoop.Go(func() {
		for ctx.Err() == nil {
		}
	})
	passed := 0
	for i := 1; i <= s.times && ctx.Err() == nil; i++ {
		began := time.Now()
		output, err := s.runOnce(ctx)
		if err != nil || i == 1 {
			fmt.Fprint(out, output)
		}
		if err != nil {
			fmt.Fprintf(out, "FAIL  run %d: %v\n", i, err)
			continue
		}
		passed++
		fmt.Fprintf(out, "ok    run %d, %.0f s\n", i, time.Since(began).Seconds())
	}
	fmt.Fprintf(out, "%d of %d runs passed, with stalls of %v\n", passed, s.times, s.stall)
	return passed == s.times
}

func (s stress) runOnce(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, s.timeout, fmt.Errorf("timeout after %v", s.timeout))
	defer cancel()
	var output strings.Builder
	cmd := exec.CommandContext(ctx, "sh", "-c", s.command)
	cmd.Env = append(os.Environ(), "GOFLAGS=-count=1 "+os.Getenv("GOFLAGS")) // no cached results
	cmd.Stdout, cmd.Stderr = &output, &output
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = 10 * time.Second
	if err := cmd.Start(); err != nil {
		return "", err
	}
	var stalls sync.WaitGroup
	if s.stall > 0 {
		stalls.Go(func() { s.stallGroup(ctx, cmd.Process.Pid) })
	}
	exit := cmd.Wait()
	err := errors.Join(context.Cause(ctx), exit)
	cancel()
	stalls.Wait()
	return output.String(), err
}

// stallGroup stops and continues a process group until ctx ends.
func (s stress) stallGroup(ctx context.Context, group int) {
	for sleep(ctx, minGap+rand.N(maxGap-minGap)) {
		syscall.Kill(-group, syscall.SIGSTOP)
		sleep(ctx, s.stall)
		syscall.Kill(-group, syscall.SIGCONT)
	}
}

// sleep reports whether d passed before ctx ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
