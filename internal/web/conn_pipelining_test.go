package web

import (
	"bufio"
	"crypto/tls"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/node"
)

// Connections that pipeline heavily are throttled together but fully served. A client that does not
// pipeline is never delayed.
func TestPipelinedRequestsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPipeServer(t, Config{Admit: func() (func(), node.Limit) { return func() {}, 0 }})
		defer p.shutdown()
		const many, request = 400, "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n"
		begin := time.Now()
		send := func(atOnce int) {
			nc, err := p.dialPipe()
			if err != nil {
				t.Error(err)
				return
			}
			defer nc.Close()
			responses := bufio.NewReader(nc)
			for range many / atOnce {
				go io.WriteString(nc, strings.Repeat(request, atOnce))
				for range atOnce {
					r, err := http.ReadResponse(responses, nil)
					if err != nil || r.StatusCode != http.StatusOK {
						t.Errorf("answered %v, %v", r, err)
						return
					}
					io.Copy(io.Discard, r.Body)
				}
			}
		}
		send(1)
		if took := time.Since(begin); took != 0 {
			t.Errorf("one by one they took %v", took)
		}
		var both sync.WaitGroup
		both.Go(func() { send(many) })
		both.Go(func() { send(many) })
		both.Wait()
		// Each connection's first read is 4 KB and unthrottled, and the last ones are rounded.
		const reads = time.Duration(2 * (many*len(request) - 4096) / pipelineReadBytes)
		if took := time.Since(begin); took < reads*pipelinePause || took > (reads+4)*pipelinePause {
			t.Errorf("all at once they took %v", took)
		}
		time.Sleep(2 * pipelinePause) // the reads that find the connections closed
	})
}

// Through TLS, net/http's background read of one byte looks like any other read.
func TestPipelinedRequestsWaitUnderTLS(t *testing.T) {
	site := httptest.NewTLSServer(nil) // only for its certificate
	site.Close()
	synctest.Test(t, func(t *testing.T) {
		p := newPipeServer(t, Config{TLS: site.TLS, Admit: func() (func(), node.Limit) { return func() {}, 0 }})
		defer p.shutdown()
		c := tls.Client(p.dial(""), &tls.Config{InsecureSkipVerify: true})
		responses, begin := bufio.NewReader(c), time.Now()
		const batches, atOnce = 10, 2 * pipelineThreshold
		for range batches {
			io.WriteString(c, strings.Repeat("GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n", atOnce))
			for range atOnce {
				r, err := http.ReadResponse(responses, nil)
				if err != nil {
					t.Fatal(err)
				}
				io.Copy(io.Discard, r.Body)
			}
		}
		if took := time.Since(begin); took < (batches-1)*pipelinePause {
			t.Errorf("they took %v", took)
		}
		c.NetConn().Close()
		time.Sleep(2 * pipelinePause)
	})
}

// If the pipeline limiter's queue is full, the connection gets a 503 and is closed, but only after
// a delay, so that reconnecting is no faster than waiting.
func TestPipelinedRequestsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPipeServer(t, Config{Admit: func() (func(), node.Limit) { return func() {}, 0 }})
		defer p.shutdown()
		p.server.pipelineLimiter.waiterCount.Store(maxPipelineWaiters)
		nc, err := p.dialPipe()
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
		begin := time.Now()
		go io.WriteString(nc, strings.Repeat("GET /v1/lock?key=k HTTP/1.1\r\nHost: localhost\r\n\r\n", 400))
		responses := bufio.NewReader(nc)
		for n := 0; ; n++ {
			r, err := http.ReadResponse(responses, nil)
			if err != nil {
				t.Fatalf("after %d answers: %v", n, err)
			}
			io.Copy(io.Discard, r.Body)
			if r.StatusCode == http.StatusOK && n < 200 {
				continue
			}
			if r.StatusCode != http.StatusServiceUnavailable || r.Header.Get("Retry-After") != "1" || !r.Close {
				t.Errorf("answer %d: %v", n, r)
			}
			if took := time.Since(begin); took < maxPipelineWaiters*pipelinePause || took > maxPipelineRejectDelay {
				t.Errorf("refused after %v", took)
			}
			break
		}
	})
}
