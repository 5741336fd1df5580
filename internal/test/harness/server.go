package harness

import (
	"os/exec"
	"regexp"
	"runtime"
	"testing"
)

// Server is a holdfastd that has opened its ports.
type Server struct {
	*Process
	NativeAddr, HTTPAddr string
}

// ServerEnv returns the environment of a server on ephemeral loopback ports. env is appended, and so
// overrides those settings.
func ServerEnv(env ...string) []string {
	return append([]string{"HOLDFAST_NATIVE_ADDR=127.0.0.1:0", "HOLDFAST_HTTP_ADDR=127.0.0.1:0"}, env...)
}

// StateEnv returns the variable that puts default data directories in a new temporary directory.
func StateEnv(t testing.TB) string {
	if runtime.GOOS == "windows" { // it has no data directories, and Wine 8 cannot remove a t.TempDir
		return "XDG_STATE_HOME="
	}
	return "XDG_STATE_HOME=" + t.TempDir()
}

// StartServer starts p, a build of holdfastd, with ServerEnv(env...), and waits until it listens. Its
// default data directory is new.
func StartServer(t testing.TB, p Program, env ...string) *Server {
	t.Helper()
	cmd := exec.Command(p.Path())
	cmd.Env = append(ServerEnv(StateEnv(t)), env...)
	s := &Server{Process: Start(t, cmd)}
	s.NativeAddr, s.HTTPAddr = AwaitListening(t, s.Log)
	return s
}

var startedPattern = regexp.MustCompile(`msg=started .*\bnative=(\S+) http=(\S+)`)

// AwaitListening waits for the "started" line of a server's log, in either format, and returns the
// addresses in it.
func AwaitListening(t testing.TB, log *Log) (nativeAddr, httpAddr string) {
	t.Helper()
	line := log.Next(t, `"started"`, func(l Line) bool { return l.Field("msg") == "started" || startedPattern.MatchString(l.Text) })
	if line.Fields != nil {
		return line.Field("native"), line.Field("http")
	}
	found := startedPattern.FindStringSubmatch(line.Text)
	return found[1], found[2]
}
