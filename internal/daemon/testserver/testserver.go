// Package testserver is "holdfastd test-server": a node in memory that its parent process controls.
// The test helpers of the Python, JavaScript and Java clients use it, so the protocol may only grow.
//
// The parent writes one URL-encoded request per line to standard input, and reads one such response
// from standard output. A request that fails has the response error=TEXT.
//
//	op=address          address=HOST:PORT, of the native port
//	op=holders&key=K    owner=LABEL and token=N, each once per holder
//	op=queued&key=K     queued=N
//	op=expire&key=K     an empty line, once the holders have lost the key
//	op=start-outage     an empty line, once no client can reach the node
//	op=end-outage       an empty line
//
// The node stops at the end of its input. Every operating system closes the pipe when the parent
// dies, so even a test run that is killed leaves no process. A forked child of the parent can keep
// the pipe open, so the node also stops when its parent process changes.
package testserver

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"runtime"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/daemon"
	"holdfast/internal/daemon/config"
	"holdfast/internal/daemon/logging"
	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/wire"
)

const parentCheckInterval = 200 * time.Millisecond

type server struct {
	node    *node.Node
	network *network
}

// Run serves until requests ends or the parent process dies. The caller must then exit, because a
// read of requests cannot be interrupted. It logs only errors.
func Run(version string, requests io.Reader, responses, log io.Writer) error {
	settings := loadSettings()
	logs := logging.New(log, string(settings.LogFormat), string(settings.Node))
	logs.SetLevel("error")
	s := server{network: &network{conns: map[*conn]struct{}{}}}
	d, err := daemon.New(settings, logs, version, daemon.Host{Listen: s.network.listen})
	if err != nil {
		return err
	}
	s.node = d.Node()
	d.Start()
	err = s.serveParent(requests, responses)
	s.network.setDown(true) // so that the shutdown waits for no client
	return errors.Join(err, d.Stop(nil))
}

// loadSettings first replaces the developer's settings in the environment of this process.
func loadSettings() *config.Settings {
	for _, pair := range os.Environ() {
		name, _, _ := strings.Cut(pair, "=")
		if strings.Contains(strings.ToUpper(name), "HOLDFAST_") {
			os.Unsetenv(name)
		}
	}
	os.Setenv("HOLDFAST_NODE", "test")
	os.Setenv("HOLDFAST_NATIVE_ADDR", "127.0.0.1:0")
	os.Setenv("HOLDFAST_HTTP_ADDR", "127.0.0.1:0")
	return config.Load(config.Sources{})
}

func (s *server) serveParent(requests io.Reader, responses io.Writer) error {
	parent := os.Getppid()
	served := make(chan error, 1)
	go func() { served <- s.serve(requests, responses) }()
	for runtime.GOOS == "windows" || os.Getppid() == parent { // Windows has no fork, and the call can fail there
		select {
		case err := <-served:
			return err
		case <-time.After(parentCheckInterval):
		}
	}
	return nil
}

func (s *server) serve(requests io.Reader, responses io.Writer) error {
	lines := bufio.NewScanner(requests)
	for lines.Scan() {
		response, err := s.handle(lines.Text())
		if err != nil {
			response = url.Values{"error": {err.Error()}}
		}
		if _, err := fmt.Fprintln(responses, response.Encode()); err != nil {
			return err
		}
	}
	return lines.Err()
}

func (s *server) handle(line string) (url.Values, error) {
	request, err := url.ParseQuery(line)
	if err != nil {
		return nil, err
	}
	op, key := request.Get("op"), []byte(request.Get("key"))
	if request.Has("key") {
		if err := wire.CheckKey(key); err != nil {
			return nil, err
		}
	}
	response := url.Values{}
	switch op {
	case "address":
		response.Set("address", s.network.nativeAddr)
	case "holders":
		for _, h := range s.view(key).Holders {
			response.Add("owner", h.Origin.Owner)
			response.Add("token", strconv.FormatUint(uint64(h.Token), 10))
		}
	case "queued":
		response.Set("queued", strconv.Itoa(s.view(key).WaitersTotal))
	case "expire":
		err = s.expire(key)
	case "start-outage":
		s.network.setDown(true)
	case "end-outage":
		s.network.setDown(false)
	default:
		err = fmt.Errorf("unknown operation %q: use the holdfastd of the client's release", op)
	}
	return response, err
}

func (s *server) view(key []byte) locks.KeyView {
	v, _, _ := s.node.View(key, locks.MaxHolders, 0)
	return v
}

// expire ends the leases of the key's current holders. It repeats that, because a holder's own
// extension can arrive within the same tick of the clock.
func (s *server) expire(key []byte) error {
	expiring := map[locks.Token]bool{}
	for _, h := range s.view(key).Holders {
		expiring[h.Token] = true
	}
	if len(expiring) == 0 {
		return fmt.Errorf("nobody holds %q", key)
	}
	session := s.node.Open(locks.Origin{Owner: "test-server", Transport: "native"}, discardSink{})
	defer session.Close()
	for {
		var batch []locks.Command
		for _, h := range s.view(key).Holders {
			if expiring[h.Token] {
				batch = append(batch, locks.Command{Op: locks.OpExtend, Flags: locks.Stay, Key: key, Token: h.Token, Lease: time.Nanosecond})
			}
		}
		if len(batch) == 0 {
			return nil
		}
		session.Do(batch)
		time.Sleep(time.Millisecond)
	}
}

type discardSink struct{}

func (discardSink) Push(*locks.Reply) {}
