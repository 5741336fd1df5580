package main

import (
	"strings"
	"testing"
)

func TestNoServerIsReportedOnce(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	s.process.Kill()
	commands := map[*cliProcess]string{} // together, because some retry for 5 s
	for _, command := range []string{"run job -- echo ran", "run job --also-key b --wait 1m -- echo ran", "acquire job --lease=30s", "release job 8", "ls", "status"} {
		commands[s.startCLI("", strings.Fields(command)...)] = command
	}
	for p, command := range commands {
		o := p.wantExit(exitFailure)
		problem, advice, _ := strings.Cut(strings.TrimSpace(o.stderr), "\n")
		namesAddress := strings.Contains(problem, s.nativeAddr) || strings.Contains(problem, s.httpAddr)
		if o.stdout != "" || !namesAddress || !strings.HasPrefix(advice, "Is holdfastd running there? ") || strings.Contains(advice, "\n") {
			t.Errorf("%s: %+v", command, o)
		}
	}
}
