//go:build linux

package applycmd

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// useSSH puts a script in the place of ssh.
func useSSH(t *testing.T, script string) {
	dir := t.TempDir()
	if err := os.WriteFile(dir+"/ssh", []byte("#!/bin/sh\n"+script), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
}

func TestSessionReportsWhyItHasEnded(t *testing.T) {
	for script, want := range map[string]string{
		`printf 'No key.\r\nHost key verification failed.\r\n' >&2`: "No key. Host key verification failed.",
		`echo Please log in as another user.`:                       "Please log in as another user.",
		`echo "$@" >&2`:                                             "-l ann -- -host sh -c",
		`echo holdfast-apply superseded`:                            errSuperseded.Error(),
		`:`:                                                         "the connection has ended",
	} {
		useSSH(t, script)
		s := newSession(t.Context(), "ann", "-host")
		if _, err := s.run(request{args: []string{"true"}}); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "HostKey") {
			t.Errorf("%s: %v, want %q", script, err, want)
		}
		s.close()
	}
}

func TestSessionSkipsABanner(t *testing.T) {
	useSSH(t, `printf 'Welcome\nno newline'; echo 'holdfast-apply 3 :b3V0 :ZXJyCg=='; cat >/dev/null`)
	s := newSession(t.Context(), "", "host")
	defer s.close()
	if got, err := s.run(request{args: []string{"true"}}); err != nil || got != (reply{3, "out", "err"}) {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestRequestsStayText(t *testing.T) {
	const text = "'; echo injected; '\"$(echo injected)`echo injected`\n}"
	const functions = `put() { printf %s "$2" | base64 -d; }; run() { for word; do put "" "$word"; done; }`
	output := func(input string) string {
		_, loop, _ := strings.Cut(remoteCommand, `"$0"' `)
		cmd := exec.Command("sh", "-c", "sh -c "+loop)
		cmd.Stdin = strings.NewReader(frame(functions) + input)
		out, _ := cmd.Output()
		return string(out)
	}
	content := strings.Repeat(text, chunkBytes/20)
	input := request{args: []string{text, ""}, files: map[string]string{text: content}}.frames()
	if out := output(input); out != content+text {
		t.Errorf("got %d bytes, want %d", len(out), len(content+text))
	}
	if out := output(strings.TrimSuffix(input, "}")); out != content {
		t.Error("a request that was cut short has run")
	}
}

// On a full disk, the message about it cannot be written either.
func TestNoActionRunsOnTruncatedFiles(t *testing.T) {
	dir := t.TempDir()
	script := strings.NewReplacer("/var/lib/", dir+"/", "/run/", dir+"/").Replace(nodeScript)
	const request = `ln -s /dev/full "$work/in/env"; ln -s /dev/full "$work/err"; encode() { :; }
		put "$(printf env | base64)" "$(echo content | base64)"; run "$(printf true | base64)"`
	if out, err := exec.Command("sh", "-c", script+request).Output(); string(out) != "holdfast-apply 1 : :\n" {
		t.Errorf("%q, %v", out, err)
	}
}
