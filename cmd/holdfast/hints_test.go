package main

import (
	"encoding/json"
	"strings"
	"testing"

	"holdfast/cmd/holdfast/internal/cli"
)

func TestFirstGuessesGetAHint(t *testing.T) {
	for args, want := range map[string]string{
		"lock job":                  "\tacquire\n\trun\n",
		"lock job --ttl 5":          "\tacquire\n\trun\n",
		"unlock job 1":              "this?\n\trelease\n",
		"renew job 1":               "this?\n\textend\n",
		"keys":                      "\tls\n",
		"acquire job --ttl 5":       "this?\n\t--lease: time until the lock expires",
		"extend job 1 --ttl=5":      "this?\n\t--lease: ",
		"redis-proxy --ttl 5":       "this?\n\t--default-ttl: ",
		"acquire job --timeout 5":   "this?\n\t--wait: ",
		"run job --timeout 5 -- ls": "\n\t--max-hold: ",
		"run -n job -- ls":          "this?\n\t--try: ",
		"status --host n1":          "this?\n\t--addr: native addresses",
		"status --token x":          "this?\n\t--auth-token-file: ",
		"status --json":             "this?\n\t--output json",
		"acquire job --json":        "this?\n\t--output json",
		"release job --token 1":     "unknown flag: --token\nUsage: holdfast release KEY { TOKEN | --owner NAME }",
		"acquire --key job":         "unknown flag: --key\nUsage: holdfast acquire KEY",
		"acquire job -ttl 5":        "this?\n\t--lease: ",
		"acquire job -lease 5":      "this?\n\t--lease: ",
		"run job ls -l":             "holdfast: put -- between KEY and the command: holdfast run job -- CMD\nSee ",
		"run job --try ls --all":    "put -- between KEY and the command",
		"run job git log --wait":    "put -- between KEY and the command",
		"run job -l ls":             "in -l\nUsage: holdfast run KEY [flags] -- CMD",
		"run job --wait soon -- ls": `--wait: "soon"; `,
		"status --ttl 5":            "unknown flag: --ttl\nSee ",
	} {
		if o := runCLI(t.Context(), nil, strings.Fields(args)...); o.code != exitFailure || !strings.Contains(o.stderr, want) {
			t.Errorf("%s: %+v; want %q", args, o, want)
		}
	}
}

func TestListIsAnAliasOfLs(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	s.mustRunCLI("acquire", "job", "--lease=30s")
	if out := s.mustRunCLI("list", "j"); !strings.Contains(out, "\njob ") {
		t.Error(out)
	}
}

func TestHintsNameExistingFlags(t *testing.T) {
	commands := allCommands(newRootCmd(cli.NewApp("test", nil, nil, nil)))
next:
	for _, hint := range flagHints {
		for _, cmd := range commands {
			if cmd.Flag(strings.Fields(hint.flag)[0]) != nil {
				continue next
			}
		}
		t.Errorf("no command has --%s", hint.flag)
	}
}

func TestFormatAndOutputAreInterchangeable(t *testing.T) {
	t.Parallel()
	for _, cmd := range allCommands(newRootCmd(cli.NewApp("test", nil, nil, nil))) {
		format, output := cmd.Flag("format"), cmd.Flag("output")
		if (format == nil) != (output == nil) || output != nil && output.Shorthand != "o" {
			t.Errorf("%s has only some of --format, --output and -o", cmd.CommandPath())
		}
	}
	s := startServer(t)
	for _, args := range []string{"acquire a --lease=30s -o json", "acquire b --lease=30s --output json", "acquire c --lease=30s --format json", "ls --format json", "ls -o json"} {
		if out := s.mustRunCLI(strings.Fields(args)...); !strings.HasPrefix(out, "{") || !json.Valid([]byte(out)) {
			t.Errorf("%s: %s", args, out)
		}
	}
}
