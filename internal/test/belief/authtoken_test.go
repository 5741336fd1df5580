package belief

import (
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/client"
)

// A replaced single auth token ends on open connections after five minutes. A client that reads the
// token's file then reconnects with the new one, and keeps its lock. A client with the old one loses it.
func TestLockOutlastsTheGraceOfAReplacedToken(t *testing.T) {
	for _, mode := range []string{"single", "ack", "raft"} {
		t.Run(mode, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "token")
			must(0, os.WriteFile(file, []byte("the-first-token-for-tests"), 0o600))
			readToken := func() string { return string(must(os.ReadFile(file))) }
			synctest.Test(t, func(t *testing.T) {
				s := defaultSetup()
				s["mode"], s["JOURNAL"], s["AUTH_TOKEN_FILE"] = mode, "always", file
				w, stop := newWorld(s, newLockedRand(1), io.Discard)
				defer stop()
				time.Sleep(probesBeginAt)
				connect := func(token client.Option) *client.Client {
					return must(client.New([]string{w.nativeAddr(0).String()}, client.WithDialer(w.dialer(w.newHost())), client.WithoutTLS(), token))
				}
				current, outdated := connect(client.WithAuthTokenFunc(readToken)), connect(client.WithAuthToken(readToken()))
				defer current.Close()
				defer outdated.Close()
				kept := must(current.Acquire(w.ctx, "kept", client.WithAutoExtend()))
				lost := must(outdated.Acquire(w.ctx, "lost", client.WithAutoExtend()))
				bound := must(current.Acquire(w.ctx, "bound", client.WithAutoExtend(), client.BoundToConnection()))

				must(0, os.WriteFile(file, []byte("the-second-token-for-tests"), 0o600))
				if time.Sleep(5 * time.Minute); lost.Err() != nil {
					t.Fatalf("within the grace: %v", lost.Err())
				}
				if time.Sleep(time.Minute); lost.Err() == nil {
					t.Fatal("the replaced token still extends a lease")
				}
				for _, lock := range []*client.Lock{kept, bound} {
					if err := lock.Release(w.ctx); err != nil {
						t.Errorf("release %s: %v", lock.Key(), err)
					}
				}
			})
		})
	}
}
