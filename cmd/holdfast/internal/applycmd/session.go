package applycmd

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	_ "embed"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strconv"
	"strings"
	"time"
)

//go:embed node.sh
var nodeScript string

// remoteCommand becomes root, and then runs the frames on its input: a line with a size, and that many bytes of commands.
const remoteCommand = `sh -c 'test "$(id -u)" = 0 || exec sudo -n sh -c "$0"; eval "$0"' 'while read -r size; do eval "$(head -c "$size")"; done'`

const (
	// requestTimeout allows for a passphrase, a package on a slow link, and a node that is slow to stop.
	requestTimeout = 5 * time.Minute
	maxReplyBytes  = 64 << 20
	// chunkBytes limits the memory of the shell on the node, which keeps several copies of a frame.
	chunkBytes = 1 << 20
)

var errSuperseded = errors.New("another run of holdfast apply has started, so this one ends")

// request is an action of node.sh with its arguments, and the files that it reads.
type request struct {
	args  []string
	files map[string]string
}

// reply is the result of an action.
type reply struct {
	code           int
	stdout, stderr string
}

// connection runs requests on one machine. An error means that the connection is unusable.
type connection interface {
	run(request) (reply, error)
	close()
}

// session is a connection through the operator's ssh. One login serves the whole run.
type session struct {
	cmd     *exec.Cmd
	cancel  context.CancelFunc
	stdin   io.WriteCloser
	replies *bufio.Scanner
	stderr  bytes.Buffer // valid once cmd has ended
	prelude string       // precedes the first request
	err     error
}

func newSession(ctx context.Context, user, host string) connection {
	args := []string{"-T", "-o", "ConnectTimeout=10", "-o", "ServerAliveInterval=5"}
	if user != "" {
		args = append(args, "-l", user)
	}
	ctx, cancel := context.WithCancel(ctx)
	s := &session{cmd: exec.CommandContext(ctx, "ssh", append(args, "--", host, remoteCommand)...), cancel: cancel, prelude: frame(nodeScript)}
	s.cmd.Stderr = &s.stderr
	s.cmd.WaitDelay = time.Second // a jump host's ssh, or a control master, can keep the pipes open
	stdin, inErr := s.cmd.StdinPipe()
	stdout, outErr := s.cmd.StdoutPipe()
	if s.err = errors.Join(inErr, outErr, s.cmd.Start()); s.err != nil {
		cancel()
		return s
	}
	context.AfterFunc(ctx, func() { _ = errors.Join(stdin.Close(), stdout.Close()) }) // ends a blocked run
	s.stdin = stdin
	s.replies = bufio.NewScanner(stdout)
	s.replies.Buffer(nil, maxReplyBytes)
	return s
}

func encode(text string) string { return "'" + base64.StdEncoding.EncodeToString([]byte(text)) + "'" }

// frame returns commands as remoteCommand reads them. With the braces, none runs if they are cut short.
func frame(commands string) string {
	commands = "{\n" + commands + "\n}"
	return fmt.Sprintf("%d\n%s", len(commands), commands)
}

// frames returns the input that makes the request.
func (r request) frames() string {
	var text strings.Builder
	for name, content := range r.files {
		for start := 0; start <= len(content); start += chunkBytes {
			text.WriteString(frame("put " + encode(name) + " " + encode(content[start:min(start+chunkBytes, len(content))])))
		}
	}
	var command strings.Builder
	command.WriteString("run")
	for _, arg := range r.args {
		command.WriteString(" " + encode(arg))
	}
	return text.String() + frame(command.String())
}

func (s *session) run(r request) (reply, error) {
	if s.err != nil {
		return reply{}, s.err
	}
	timer := time.AfterFunc(requestTimeout, s.cancel)
	input := s.prelude + r.frames()
	s.prelude = ""
	_, _ = io.WriteString(s.stdin, input) // if ssh has ended, its message says why
	var lastLine string                   // of the login's own scripts, which may refuse it
	for s.replies.Scan() {
		lastLine = s.replies.Text()
		if _, text, found := strings.Cut(lastLine, "holdfast-apply "); found {
			timer.Stop()
			return parseReply(text)
		}
	}
	inTime := timer.Stop()
	s.close()
	message := strings.Join(strings.Fields(s.stderr.String()+lastLine), " ")
	s.err = errors.New(cmp.Or(message, "the connection has ended"))
	if !inTime {
		s.err = fmt.Errorf("no response within %s", requestTimeout)
	}
	return reply{}, s.err
}

func parseReply(text string) (reply, error) {
	if text == "superseded" {
		return reply{}, errSuperseded
	}
	fields := strings.Split(text, " :")
	if len(fields) != 3 {
		return reply{}, errors.New("the reply is incomplete")
	}
	code, codeErr := strconv.Atoi(fields[0])
	stdout, outErr := base64.StdEncoding.DecodeString(fields[1])
	stderr, errErr := base64.StdEncoding.DecodeString(fields[2])
	return reply{code, string(stdout), strings.TrimSpace(string(stderr))}, errors.Join(codeErr, outErr, errErr)
}

// close gives the node's side a moment to remove its files.
func (s *session) close() {
	if s.err != nil {
		return
	}
	s.err = errors.New("the connection is closed")
	_ = s.stdin.Close()
	timer := time.AfterFunc(2*time.Second, s.cancel)
	_ = s.cmd.Wait() // run reports what ssh has printed
	timer.Stop()
	s.cancel()
}
