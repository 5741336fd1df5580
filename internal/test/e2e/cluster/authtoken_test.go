//go:build linux

package cluster

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"holdfast/client"
	"holdfast/internal/test/harness"
)

// authCluster is a running cluster whose nodes and clients read their auth tokens from files.
type authCluster struct {
	*testCluster
	named                 bool // the nodes have a tokens file instead of the single token
	nodesFile, clientFile string
}

func startAuthCluster(t *testing.T, named bool, env ...string) *authCluster {
	dir := t.TempDir()
	a := &authCluster{named: named, nodesFile: filepath.Join(dir, "nodes"), clientFile: filepath.Join(dir, "client")}
	setting := "HOLDFAST_AUTH_TOKEN_FILE="
	if named {
		setting = "HOLDFAST_TOKENS_FILE="
	}
	a.testCluster = newCluster(t, 3, append(env, setting+a.nodesFile, noFailback, "HOLDFAST_REPLICATION=ack", "HOLDFAST_REATTACH_GRACE=30s")...)
	a.accept("the-old-token")
	a.write(a.clientFile, "the-old-token")
	for _, n := range a.nodes {
		n.start()
	}
	harness.Poll(t, "the active node", func() bool { return a.nodes[0].returnsOK("/active") })
	for _, n := range a.nodes[1:] {
		harness.Poll(t, "a standby in sync", func() bool { return n.returnsOK("/readyz") })
	}
	return a
}

// write replaces a file atomically.
func (a *authCluster) write(file, content string) {
	if err := errors.Join(os.WriteFile(file+".new", []byte(content), 0o600), os.Rename(file+".new", file)); err != nil {
		a.t.Fatal(err)
	}
}

// accept makes the nodes accept exactly these tokens.
func (a *authCluster) accept(tokens ...string) {
	content := ""
	for _, token := range tokens {
		if a.named {
			token = fmt.Sprintf(`{"name":"ci","scopes":["lock","read"],"sha256":"%x"}`, sha256.Sum256([]byte(token)))
		}
		content += token + "\n"
	}
	a.write(a.nodesFile, content)
	for _, n := range a.nodes {
		if n.isRunning() {
			mark := n.proc.Log.Mark()
			n.proc.Signal(syscall.SIGHUP)
			n.proc.Log.AwaitLine(a.t, "the reload", mark, func(l harness.Line) bool { return l.Field("event") == "reload" })
		}
	}
}

func (a *authCluster) clientToken() string {
	token, _ := os.ReadFile(a.clientFile)
	return string(token)
}

func (a *authCluster) newClient(addrs ...string) *client.Client {
	c, err := client.New(addrs, client.WithAuthTokenFunc(a.clientToken))
	if err != nil {
		a.t.Fatal(err)
	}
	a.t.Cleanup(func() { c.Close() })
	return c
}

// awaitWaiters waits until n has that many waiters for key.
func (a *authCluster) awaitWaiters(n *node, key string, count int) {
	harness.Poll(a.t, "the waiters", func() bool {
		r, _ := http.NewRequest(http.MethodGet, n.url()+"/v1/lock?key="+key, nil)
		r.Header.Set("Authorization", "Bearer "+a.clientToken())
		r.Close = true
		response, err := http.DefaultClient.Do(r)
		if err != nil {
			return false
		}
		defer response.Body.Close()
		var lock struct {
			Waiters int `json:"waiters_total"`
		}
		return json.NewDecoder(response.Body).Decode(&lock) == nil && lock.Waiters == count
	})
}

// follow sends each state of key, and then the error, to the channels that it returns.
func follow(ctx context.Context, c *client.Client, key string) (<-chan client.KeyState, <-chan error) {
	states, failed := make(chan client.KeyState, 100), make(chan error, 1)
	go func() {
		defer close(states)
		for state, err := range c.Follow(ctx, key) {
			if err != nil {
				failed <- err
				return
			}
			states <- state
		}
	}()
	return states, failed
}

func TestGoClientSurvivesTokenRotation(t *testing.T) {
	t.Parallel()
	rotateNamed := func(a *authCluster) {
		a.accept("the-old-token", "the-new-token")
		a.write(a.clientFile, "the-new-token")
		a.accept("the-new-token")
	}
	t.Run("all addresses", func(t *testing.T) {
		t.Parallel()
		a := startAuthCluster(t, true, "HOLDFAST_OWNER_ONLY=true")
		a.checkSurvival(a.newClient(a.nativeAddrs()...), rotateNamed)
	})
	t.Run("a standby's address", func(t *testing.T) {
		t.Parallel()
		a := startAuthCluster(t, true)
		a.checkSurvival(a.newClient(a.nodes[2].nativeAddr()), rotateNamed)
	})
	t.Run("a forwarding standby's address", func(t *testing.T) {
		t.Parallel()
		a := startAuthCluster(t, true, "HOLDFAST_NATIVE_STANDBY=forward")
		a.checkSurvival(a.newClient(a.nodes[2].nativeAddr()), rotateNamed)
	})
	t.Run("single token and failover", func(t *testing.T) {
		t.Parallel()
		a := startAuthCluster(t, false)
		a.checkSurvival(a.newClient(a.nodes[0].nativeAddr()), func(a *authCluster) {
			a.accept("the-new-token")
			a.write(a.clientFile, "the-new-token")
			a.nodes[0].kill()
		})
	})
}

// checkSurvival calls rotate while c holds, leads, follows and waits.
func (a *authCluster) checkSurvival(c *client.Client, rotate func(*authCluster)) {
	t := a.t
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	defer time.AfterFunc(3*harness.Timeout, cancel).Stop() // a deadline would make the waiters retry for longer
	bound, err := c.Acquire(ctx, "queue", client.BoundToConnection(), client.WithLease(time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	terms := make(chan *client.Lock, 100)
	led := make(chan error, 1)
	go func() {
		led <- c.Lead(ctx, "leader", func(ctx context.Context, l *client.Lock) error {
			terms <- l
			<-ctx.Done()
			return nil
		}, client.WithLease(15*time.Second))
	}()
	states, followErr := follow(ctx, c, "followed")
	<-states
	const waiters = 4
	granted := make(chan string, waiters)
	for i := range waiters {
		go func() {
			l, err := c.Acquire(ctx, "queue")
			granted <- fmt.Sprint(i, err)
			if err == nil {
				l.Release(ctx)
			}
		}()
		a.awaitWaiters(a.nodes[0], "queue", i+1)
	}
	var leader *client.Lock
	select {
	case leader = <-terms:
	case err := <-led:
		t.Fatal(err)
	}

	rotate(a)

	until := leader.Until()
	harness.Poll(t, "an automatic extension", func() bool { return leader.Until().After(until.Add(time.Second)) })
	if _, err := c.Acquire(ctx, "followed"); err != nil {
		t.Fatal(err)
	}
	if state, ok := <-states; !ok {
		t.Errorf("Follow: %v", <-followErr)
	} else if state.Total != 1 {
		t.Errorf("Follow yielded %+v", state)
	}
	if err := errors.Join(leader.Err(), bound.Err(), bound.Release(ctx)); err != nil {
		t.Error(err)
	}
	for i := range waiters {
		if got := <-granted; got != fmt.Sprint(i, nil) {
			t.Errorf("grant %d went to waiter %s", i, got)
		}
	}
}

func TestGoClientReportsRevokedToken(t *testing.T) {
	t.Parallel()
	for _, file := range []string{"the-old-token", "a-wrong-token"} {
		t.Run(file, func(t *testing.T) {
			t.Parallel()
			a := startAuthCluster(t, true)
			ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
			defer cancel()
			c := a.newClient(a.nodes[0].nativeAddr())
			if _, err := c.Acquire(ctx, "queue", client.WithLease(time.Minute)); err != nil {
				t.Fatal(err)
			}
			states, followErr := follow(ctx, c, "queue")
			<-states
			waitErr := make(chan error, 1)
			go func() {
				_, err := c.Acquire(ctx, "queue")
				waitErr <- err
			}()
			a.awaitWaiters(a.nodes[0], "queue", 1)
			a.write(a.clientFile, file)
			a.accept("another-token")
			for _, err := range []error{<-waitErr, <-followErr} {
				if !errors.Is(err, client.ErrUnauthorized) || ctx.Err() != nil {
					t.Errorf("got %v, want ErrUnauthorized at once", err)
				}
			}
		})
	}
}
