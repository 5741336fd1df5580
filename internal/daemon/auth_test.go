package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/auth"
	"holdfast/internal/daemon/config"
	"holdfast/internal/daemon/logging"
	"holdfast/internal/test/testenv"
)

// watchedTokens is a daemon that watches the files "single" and "tokens" in the working directory.
type watchedTokens struct {
	*Daemon
	t      *testing.T
	logged strings.Builder
}

const secretPrefix = "a-secret-of-"

func tokenLine(name string) string {
	return fmt.Sprintf(`{"name":%q,"scopes":["lock"],"sha256":"%x"}`+"\n", name, auth.HashOf([]byte(secretPrefix+name)))
}

// withWatchedTokens runs test in virtual time. The single token is "first", and the named one "ann".
func withWatchedTokens(t *testing.T, test func(*watchedTokens), vars ...string) {
	t.Chdir(t.TempDir())
	w := &watchedTokens{t: t}
	w.write("single", secretPrefix+"first")
	w.write("tokens", tokenLine("ann"))
	testenv.Set(t, append([]string{"HOLDFAST_NATIVE_ADDR=127.0.0.1:0", "HOLDFAST_HTTP_ADDR=127.0.0.1:0", "HOLDFAST_AUTH_TOKEN_FILE=single",
		"HOLDFAST_TOKENS_FILE=tokens"}, vars...)...)
	var err error
	if w.Daemon, err = New(config.Load(config.Sources{}), logging.New(&w.logged, "text", "n1"), "test", Host{}); err != nil {
		t.Fatal(err)
	}
	defer w.closeAll()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		w.t = t
		go w.maintainTokens(ctx)
		test(w)
	})
}

func (w *watchedTokens) write(file, text string) {
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		w.t.Fatal(err)
	}
	os.Chtimes(file, time.Time{}, time.Now()) // in virtual time
}

// wantAfter waits, and checks whose tokens are accepted.
func (w *watchedTokens) wantAfter(wait time.Duration, want ...string) {
	w.t.Helper()
	time.Sleep(wait)
	synctest.Wait()
	accepted := slices.DeleteFunc([]string{"ann", "bob", "first", "second"}, func(name string) bool {
		_, err := w.auth.Identify([]byte(secretPrefix+name), netip.IPv6Loopback(), time.Now())
		return err != nil
	})
	if !slices.Equal(accepted, want) {
		w.t.Fatalf("accepted %q, want %q; log:\n%s", accepted, want, &w.logged)
	}
}

func (w *watchedTokens) wantLogged(text string, count int) {
	w.t.Helper()
	if log := w.logged.String(); strings.Count(log, text) != count || strings.Contains(log, secretPrefix) {
		w.t.Errorf("want %q %d times, and no secret, in the log:\n%s", text, count, log)
	}
}

func TestChangedTokenFilesApply(t *testing.T) {
	withWatchedTokens(t, func(w *watchedTokens) {
		w.wantAfter(time.Minute, "ann", "first")
		w.write("tokens", tokenLine("bob"))
		w.wantAfter(10*time.Second, "bob", "first")
		w.write("single", secretPrefix+"second")
		w.wantAfter(10*time.Second, "bob", "second")
		w.wantLogged(`"tokens reloaded"`, 2)
		w.wantLogged(`"tokens revoked"`, 1)
	})
}

// 'holdfast token' renames a new file over the old one, and Kubernetes swaps the link to a directory.
// Neither needs to change the file's time.
func TestReplacedTokensFileApplies(t *testing.T) {
	withWatchedTokens(t, func(w *watchedTokens) {
		must := func(errs ...error) {
			if err := errors.Join(errs...); err != nil {
				w.t.Fatal(err)
			}
		}
		must(os.Mkdir("..1", 0o700), os.Mkdir("..2", 0o700))
		w.write("new", tokenLine("bob"))
		w.write("..1/tokens", tokenLine("ann")+tokenLine("bob"))
		w.write("..2/tokens", tokenLine("ann"))
		must(os.Rename("new", "tokens"))
		w.wantAfter(10*time.Second, "bob", "first")
		must(os.Symlink("..1", "..data"), os.Symlink("..data/tokens", "new"), os.Rename("new", "tokens"))
		w.wantAfter(10*time.Second, "ann", "bob", "first")
		must(os.Symlink("..2", "new"), os.Rename("new", "..data"), os.RemoveAll("..1"))
		w.wantAfter(10*time.Second, "ann", "first")
	}, "HOLDFAST_AUTO_RELOAD=false") // it has no effect
}

func TestLimitedTokenIsNotReloadedAsTheSingleOne(t *testing.T) {
	withWatchedTokens(t, func(w *watchedTokens) {
		w.write("single", secretPrefix+"ann")
		w.wantAfter(time.Minute, "ann", "first")
		w.wantLogged("would have full access", 1)
		w.write("single", secretPrefix+"second")
		w.wantAfter(10*time.Second, "ann", "second")
	})
}

// wantFullAccess checks whose tokens have the operate scope.
func (w *watchedTokens) wantFullAccess(want ...string) {
	w.t.Helper()
	full := slices.DeleteFunc([]string{"ann", "bob", "first", "second"}, func(name string) bool {
		caller, err := w.auth.Identify([]byte(secretPrefix+name), netip.IPv6Loopback(), time.Now())
		return err != nil || !caller.Has(auth.Operate)
	})
	if !slices.Equal(full, want) {
		w.t.Fatalf("%q have full access, want %q; log:\n%s", full, want, &w.logged)
	}
}

func TestConflictNeitherWidensAccessNorBlocksRevocation(t *testing.T) {
	type step struct {
		file, text     string
		accepted, full []string
	}
	first := []string{"first"}
	for name, steps := range map[string][]step{
		"a limited token becomes the single one": {
			{"single", secretPrefix + "ann", []string{"ann", "first"}, first},
			{"tokens", tokenLine("ann") + tokenLine("bob"), []string{"ann", "bob", "first"}, first},
			{"tokens", tokenLine("ann"), []string{"ann", "first"}, first},
			{"tokens", tokenLine("bob"), []string{"bob", "first"}, first},
			{"single", secretPrefix + "ann\n", []string{"bob", "first"}, first},
		},
		"a revoked token becomes the single one": {
			{"tokens", tokenLine("bob"), []string{"bob", "first"}, first},
			{"single", secretPrefix + "ann", []string{"bob", "first"}, first},
		},
		"a token of an invalid tokens file becomes the single one": {
			{"tokens", tokenLine("bob") + "junk", []string{"ann", "first"}, first},
			{"single", secretPrefix + "bob", []string{"ann", "first"}, first},
			{"tokens", tokenLine("bob"), []string{"bob", "first"}, first},
		},
		"the single token becomes a limited one": {
			{"tokens", tokenLine("first"), first, nil},
			{"tokens", tokenLine("bob"), []string{"bob"}, nil},
			{"single", secretPrefix + "second", []string{"bob", "second"}, []string{"second"}},
		},
	} {
		for _, sighup := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", SIGHUP ", sighup), func(t *testing.T) {
				withWatchedTokens(t, func(w *watchedTokens) {
					for _, s := range steps {
						if w.write(s.file, s.text); sighup {
							w.Reload()
							w.wantAfter(0, s.accepted...)
							w.wantFullAccess(s.full...)
						}
						w.wantAfter(time.Minute, s.accepted...)
						w.wantFullAccess(s.full...)
					}
				})
			})
		}
	}
}

// A connection that has the single token must not keep full access once that token is limited.
func TestLimitingTheSingleTokenRevokesItsCallers(t *testing.T) {
	withWatchedTokens(t, func(w *watchedTokens) {
		connected, _ := w.auth.Identify([]byte(secretPrefix+"first"), netip.IPv6Loopback(), time.Now())
		w.write("tokens", tokenLine("first"))
		if w.wantAfter(time.Minute, "first"); !connected.Revoked() {
			t.Error("the caller keeps its rights")
		}
	})
}

func TestEditThatNeverAppliedKeepsTheSingleToken(t *testing.T) {
	withWatchedTokens(t, func(w *watchedTokens) {
		w.wantAfter(time.Second, "ann", "first")
		w.write("tokens", tokenLine("first"))
		time.Sleep(5 * time.Second)
		w.write("tokens", tokenLine("bob"))
		w.wantAfter(time.Minute, "bob", "first")
		w.wantFullAccess("first")
	})
}

// A restart would accept the token, so the log must say that the mistake is still there.
func TestRefusalIsRepeatedAfterARevocation(t *testing.T) {
	withWatchedTokens(t, func(w *watchedTokens) {
		w.write("single", secretPrefix+"ann")
		w.wantAfter(time.Minute, "ann", "first")
		w.write("tokens", tokenLine("bob"))
		w.wantAfter(time.Minute, "bob", "first")
		w.wantLogged("a restart would give it full access", 1)
	})
}

func TestPollWarnsOfAGeneratedSingleToken(t *testing.T) {
	withWatchedTokens(t, func(w *watchedTokens) {
		w.write("single", "holdfast_"+strings.Repeat("a", 43))
		w.wantAfter(time.Minute, "ann")
		w.write("tokens", tokenLine("bob"))
		w.wantAfter(time.Minute, "bob")
		w.wantLogged("looks like a client's token", 1)
	})
}

// The next start refuses this single token, although the tokens file gives it full access too.
func TestPollWarnsOfAnOperatorsTokenAsTheSingleOne(t *testing.T) {
	withWatchedTokens(t, func(w *watchedTokens) {
		token, line, err := auth.New("admin", []string{"operate"}, nil)
		if err != nil {
			w.t.Fatal(err)
		}
		w.write("tokens", tokenLine("ann")+line+"\n")
		w.write("single", token)
		w.wantAfter(time.Minute, "ann")
		w.wantLogged("looks like a client's token", 1)
	})
}

// Every poll catches the writer after the first of two lines.
func TestTokenFileThatKeepsChangingDoesNotApply(t *testing.T) {
	withWatchedTokens(t, func(w *watchedTokens) {
		w.write("single", secretPrefix+"second")
		w.wantAfter(time.Second, "ann", "first")
		for range 5 {
			w.write("tokens", tokenLine("bob"))
			time.Sleep(5 * time.Second)
			w.write("tokens", tokenLine("bob")+tokenLine("ann"))
		}
		w.wantAfter(0, "ann", "second")
		w.wantAfter(10*time.Second, "ann", "bob", "second")
		w.wantLogged(`"tokens revoked"`, 0)
	})
}

func TestEmptyTokensFileRevokesItsLastToken(t *testing.T) {
	for _, text := range []string{"", "# a comment\n\n"} {
		withWatchedTokens(t, func(w *watchedTokens) {
			w.wantAfter(time.Second, "ann", "first")
			w.write("tokens", text)
			w.wantAfter(5*time.Second, "ann", "first") // a writer may just have truncated it
			w.wantAfter(5*time.Second, "first")
		})
	}
}

func TestReplacedSingleTokenEndsAfterFiveMinutes(t *testing.T) {
	withWatchedTokens(t, func(w *watchedTokens) {
		first, _ := w.auth.Identify([]byte(secretPrefix+"first"), netip.IPv6Loopback(), time.Now())
		w.write("single", secretPrefix+"second")
		w.Reload()
		second, _ := w.auth.Identify([]byte(secretPrefix+"second"), netip.IPv6Loopback(), time.Now())
		w.wantAfter(4*time.Minute, "ann", "second")
		w.write("tokens", tokenLine("bob"))
		w.Reload() // neither ends nor restarts the grace
		if w.wantAfter(59*time.Second, "bob", "second"); first.Revoked() {
			t.Error("revoked early")
		}
		if w.wantAfter(6*time.Second, "bob", "second"); !first.Revoked() || second.Revoked() {
			t.Errorf("revoked: the old token %t, the new one %t", first.Revoked(), second.Revoked())
		}
		w.wantLogged(`"tokens revoked"`, 2)
	})
}

func TestStartedDaemonEndsAGraceWithoutATokenFile(t *testing.T) {
	const secret = secretPrefix + "first"
	testenv.Set(t, "HOLDFAST_NATIVE_ADDR=127.0.0.1:0", "HOLDFAST_HTTP_ADDR=127.0.0.1:0", "HOLDFAST_AUTH_TOKEN="+secret)
	d, err := New(config.Load(config.Sources{}), logging.New(io.Discard, "text", "n1"), "test", Host{})
	if err != nil {
		t.Fatal(err)
	}
	short := slices.Clone(d.auth.Tokens())
	short[0].Grace = time.Second
	d.auth.Replace(short)
	connected, _ := d.auth.Identify([]byte(secret), netip.IPv6Loopback(), time.Now())
	d.auth.Replace(nil)
	d.Start()
	defer d.Stop(nil)
	select {
	case <-connected.Done():
	case <-time.After(4 * tokenPollInterval):
		t.Error("the caller keeps its rights")
	}
}

func TestLimitingAReplacedTokenEndsItsGrace(t *testing.T) {
	withWatchedTokens(t, func(w *watchedTokens) {
		connected, _ := w.auth.Identify([]byte(secretPrefix+"first"), netip.IPv6Loopback(), time.Now())
		w.write("single", secretPrefix+"second")
		w.Reload()
		w.write("tokens", tokenLine("first"))
		if w.Reload(); !connected.Revoked() {
			t.Error("the caller keeps full access")
		}
	})
}

func TestUnusableTokenFileKeepsItsTokens(t *testing.T) {
	for _, c := range []struct{ file, text, reason string }{
		{"tokens", tokenLine("bob") + `{"name":`, "line 2"},
		{"tokens", "missing", "no such file"},
		{"single", "\n", "is empty"},
		{"single", secretPrefix + "second with spaces", "no spaces"},
		{"single", "missing", "no such file"},
	} {
		t.Run(c.file+" "+c.reason, func(t *testing.T) {
			withWatchedTokens(t, func(w *watchedTokens) {
				if w.write(c.file, c.text); c.text == "missing" {
					os.Remove(c.file)
				}
				w.wantAfter(time.Minute, "ann", "first")
				w.wantLogged(c.reason, 1)

				if c.file == "single" { // the other file still applies
					w.write("tokens", tokenLine("bob"))
					w.wantAfter(10*time.Second, "bob", "first")
					return
				}
				w.write("single", secretPrefix+"second")
				w.wantAfter(time.Minute, "ann", "first") // the unusable file may limit the new token
				w.wantLogged("until the tokens file is valid", 1)
				w.write("tokens", tokenLine("ann"))
				w.wantAfter(10*time.Second, "ann", "second")
			})
		})
	}
}

// After SIGHUP, the files of the new configuration count, and an unusable one keeps what SIGHUP applied.
func TestWatchingFollowsAReload(t *testing.T) {
	withWatchedTokens(t, func(w *watchedTokens) {
		w.wantAfter(time.Minute, "ann", "first")
		w.write("other", tokenLine("bob"))
		os.Setenv("HOLDFAST_TOKENS_FILE", "other")
		w.Reload()
		w.write("other", "junk")
		w.wantAfter(time.Minute, "bob", "first")
		w.write("other", tokenLine("bob"))
		w.write("single", secretPrefix+"second")
		w.wantAfter(time.Minute, "bob", "second")
	})
}

// The file that a poll has applied is applied again if SIGHUP has seen another in between.
func TestWatchingUndoesAReload(t *testing.T) {
	withWatchedTokens(t, func(w *watchedTokens) {
		w.wantAfter(time.Minute, "ann", "first")
		os.Rename("tokens", "saved")
		w.write("tokens", tokenLine("bob"))
		w.Reload()
		os.Rename("saved", "tokens")
		w.wantAfter(time.Minute, "ann", "first")
	})
}

// SIGHUP applies a file without tokens, which is then no error. A single token without a file stays.
func TestWatchingAfterEveryNamedTokenIsRevoked(t *testing.T) {
	withWatchedTokens(t, func(w *watchedTokens) {
		w.write("tokens", "")
		os.Unsetenv("HOLDFAST_AUTH_TOKEN_FILE")
		os.Setenv("HOLDFAST_AUTH_TOKEN", secretPrefix+"second")
		w.Reload()
		w.wantAfter(time.Minute, "second")
		w.wantLogged("not reloaded", 0)
	})
}

// An automatic reload fails and succeeds as a requested one does.
func TestFailedAutomaticReloadIsReported(t *testing.T) {
	withWatchedTokens(t, func(w *watchedTokens) {
		for _, text := range []string{"{", tokenLine("ann"), "{"} {
			w.write("tokens", text)
			w.wantAfter(2*tokenPollInterval, "ann", "first")
			if got := w.report().ReloadFailed; got != (text == "{") {
				w.t.Errorf("ReloadFailed is %t with %q", got, text)
			}
		}
	})
}

// The poll applies only the token files, so it must not end the failure of a reload of everything.
func TestPollDoesNotClearAFailedReload(t *testing.T) {
	level := filepath.Join(t.TempDir(), "level")
	os.WriteFile(level, []byte("info"), 0o600)
	withWatchedTokens(t, func(w *watchedTokens) {
		w.write(level, "loud")
		w.Reload()
		w.write(level, "debug")
		w.write("tokens", tokenLine("bob"))
		w.wantAfter(time.Minute, "bob", "first")
		if !w.report().ReloadFailed {
			w.t.Error("the failure has ended, although the log level is not in force")
		}
		if err := w.Reload(); err != nil || w.report().ReloadFailed {
			w.t.Errorf("a reload does not end the failure: %v", err)
		}
	}, "HOLDFAST_LOG_LEVEL_FILE="+level)
}

func TestReloadEndsTheFailureOfAPoll(t *testing.T) {
	withWatchedTokens(t, func(w *watchedTokens) {
		w.write("single", secretPrefix+"ann")
		w.wantAfter(time.Minute, "ann", "first")
		if !w.report().ReloadFailed {
			w.t.Error("a refused single token is not reported")
		}
		w.write("single", secretPrefix+"second")
		if err := w.Reload(); err != nil || w.report().ReloadFailed {
			w.t.Errorf("a reload does not end the failure: %v", err)
		}
	})
}
