//go:build linux

package main

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"holdfast/wire"
)

// The workload whose instructions are counted. Changing it makes the published figures incomparable.
const (
	countedDepth  = 128
	countedRounds = 400
)

// profile is a number of instructions for each function or package.
type profile map[string]float64

// reportInstructions counts the instructions per lock of the server, and of the baseline if there is
// one, and writes a table with a row for each package and for the o.functions costliest functions.
func reportInstructions(o options, out io.Writer) error {
	if _, err := exec.LookPath("valgrind"); err != nil {
		return errors.New("counting instructions needs valgrind: install it, or run make setup as root")
	}
	measured, err := countPerLock(o.holdfastdPath)
	if err != nil {
		return err
	}
	var baseline profile
	if o.baselinePath != "" {
		if baseline, err = countPerLock(o.baselinePath); err != nil {
			return err
		}
	}
	writeInstructions(out, measured, baseline, o.functions)
	return nil
}

// countPerLock subtracts a short run from a long one, so that startup and shutdown cancel out.
func countPerLock(program string) (profile, error) {
	short, err := countRun(program, 1)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", program, err)
	}
	long, err := countRun(program, 1+countedRounds)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", program, err)
	}
	return perLock(short, long, countedRounds*countedDepth), nil
}

func perLock(short, long profile, locks float64) profile {
	p := profile{}
	for name, n := range long {
		p[name] += n / locks
	}
	for name, n := range short {
		p[name] -= n / locks
	}
	return p
}

// countRun returns the instructions of a single node's whole life, in which it serves that many rounds.
// The node has one CPU and no garbage collection or preemption signals, which would vary between runs.
func countRun(program string, rounds int) (profile, error) {
	program, err := filepath.Abs(program)
	if err != nil {
		return nil, err
	}
	if _, err := exec.LookPath(program); err != nil {
		return nil, err
	}
	s := new(server)
	defer s.stop()
	s.addr, s.httpAddr = s.reserveAddr(), s.reserveAddr()
	env := append(s.nodeSettings(), inMemory, "GOMAXPROCS=1", "GOGC=off", "GODEBUG=asyncpreemptoff=1")
	err = s.spawn(env, "valgrind", "--tool=cachegrind", "--cache-sim=no", "--fair-sched=yes",
		"--log-file=valgrind.log", "--cachegrind-out-file=counts", program)
	if err != nil {
		return nil, err
	}
	if err := serveRoundsAndExit(s, rounds); err != nil {
		log, _ := os.ReadFile(filepath.Join(s.cmd.Dir, "valgrind.log"))
		return nil, fmt.Errorf("%w\n%s", err, log)
	}
	counts, err := os.ReadFile(filepath.Join(s.cmd.Dir, "counts"))
	if err != nil {
		return nil, err
	}
	return parseCachegrind(string(counts))
}

// serveRoundsAndExit ends with a graceful shutdown, because cachegrind writes its counts at the exit.
func serveRoundsAndExit(s *server, rounds int) error {
	if err := retryUntilReady(s.checkListening); err != nil {
		return err
	}
	if err := retryUntilReady(s.checkReady); err != nil {
		return err
	}
	nc, err := s.dial()
	if err != nil {
		return err
	}
	if err := errors.Join(lockInRounds(nc, rounds), nc.Close()); err != nil {
		return err
	}
	if err := s.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	return s.cmd.Wait()
}

// lockInRounds acquires countedDepth new keys with one write, and releases them with another. Unlike a
// worker's sliding window, that gives the server the same batches however fast it runs.
func lockInRounds(nc net.Conn, rounds int) error {
	in, responses := bufio.NewReaderSize(nc, 32<<10), new(nativeProtocol)
	// exchange sends the requests, and gives each the token of its response.
	exchange := func(requests []wire.Request) error {
		var frames []byte
		for i := range requests {
			frames = wire.AppendRequest(frames, &requests[i])
		}
		nc.SetDeadline(time.Now().Add(ioTimeout))
		if _, err := nc.Write(frames); err != nil {
			return err
		}
		for i := range requests {
			r := request{id: requests[i].ID}
			if err := responses.decode(in, &r); err != nil {
				return err
			}
			requests[i].Token = r.token
		}
		return nil
	}
	name := []byte("bench")
	if err := exchange([]wire.Request{{Op: wire.OpHello, ID: wire.HelloID, Version: wire.Version, Owner: name, Software: name}}); err != nil {
		return err
	}
	requests := make([]wire.Request, countedDepth)
	for round := range rounds {
		for i := range requests {
			key := fmt.Appendf(nil, "k%015x", round*countedDepth+i)
			requests[i] = wire.Request{Op: wire.OpAcquire, Flags: wire.FlagTry, ID: uint32(i + 1), Key: key, LeaseMS: 30_000, Slots: 1, Ticket: wire.Ticket(key)}
		}
		if err := exchange(requests); err != nil {
			return err
		}
		for i, r := range requests {
			requests[i] = wire.Request{Op: wire.OpRelease, ID: r.ID, Key: r.Key, Token: r.Token}
		}
		if err := exchange(requests); err != nil {
			return err
		}
	}
	return nil
}

// parseCachegrind reads cachegrind's output file. It checks the sum against the file's last line, so that
// a truncated file or another format cannot pass for a low count.
func parseCachegrind(text string) (profile, error) {
	p, function := profile{}, ""
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		switch {
		case strings.HasPrefix(line, "fn="):
			function = strings.TrimSpace(line[len("fn="):])
		case len(fields) < 2:
		case fields[0] == "summary:":
			if sum := fmt.Sprintf("%.0f", p.total()); sum != fields[1] {
				return nil, fmt.Errorf("cachegrind's counts add up to %s, but its summary is %s", sum, fields[1])
			}
			return p, nil
		case '0' <= line[0] && line[0] <= '9': // a line number and its count
			n, err := strconv.ParseUint(fields[1], 10, 64)
			if err != nil {
				return nil, fmt.Errorf("cachegrind's output: %w", err)
			}
			p[function] += float64(n)
		}
	}
	return nil, errors.New("cachegrind's output has no summary")
}

func (p profile) total() (sum float64) {
	for _, n := range p {
		sum += n
	}
	return sum
}

// byPackage sums the functions of each of Holdfast's packages. The rest, which is everything in a
// stripped program, is "other".
func (p profile) byPackage() profile {
	packages := profile{}
	for function, n := range p {
		name := "other"
		if strings.HasPrefix(function, "holdfast/") {
			name, _, _ = strings.Cut(function, ".")
		}
		packages[name] += n
	}
	return packages
}

// writeInstructions writes a Markdown table. baseline may be nil.
func writeInstructions(out io.Writer, measured, baseline profile, functions int) {
	row := func(name string, n, base float64) {
		name, _, _ = strings.Cut(name, "[") // type arguments
		fmt.Fprintf(out, "| %s | %.0f |", strings.TrimPrefix(name, "holdfast/"), n)
		switch {
		case baseline == nil:
		case base < 1:
			fmt.Fprint(out, " | |")
		default:
			fmt.Fprintf(out, " %.0f | %.3f |", base, n/base)
		}
		fmt.Fprintln(out)
	}
	costliest := func(p, base profile, limit int) {
		names := slices.SortedFunc(maps.Keys(p), func(a, b string) int { return cmp.Compare(p[b], p[a]) })
		for i, name := range names {
			if i < limit && p[name] >= 1 {
				row(name, p[name], base[name])
			}
		}
	}
	if baseline == nil {
		fmt.Fprintln(out, "| Code | Instructions/lock |\n|---|--:|")
	} else {
		fmt.Fprintln(out, "| Code | Instructions/lock | Baseline | Ratio |\n|---|--:|--:|--:|")
	}
	row("total", measured.total(), baseline.total())
	packages := measured.byPackage()
	costliest(packages, baseline.byPackage(), len(packages))
	costliest(measured, baseline, functions)
}
