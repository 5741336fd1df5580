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

//go:embed checkunit.sh
var checkUnitScript string

// remoteCommand becomes root, and then runs the frames on its input: a line with a size, and that many bytes of commands.
const remoteCommand = `sh -c 'test "$(id -u)" = 0 || exec sudo -n sh -c "$0"; eval "$0"' 'while read -r size; do eval "$(head -c "$size")"; done'`

const (
	// requestTimeout allows for a passphrase, a package on a slow link, and a node that is slow to stop.
	requestTimeout = 5 * time.Minute
	// shellTimeout is the time from the login to the first reply. A PAM module can take 25 s.
	shellTimeout  = 30 * time.Second
	maxReplyBytes = 64 << 20
	// chunkBytes limits the memory of the shell on the node, which keeps several copies of a frame.
	chunkBytes = 1 << 20
)

// marker precedes a reply.
const marker = "holdfast-apply "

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
	host    string
	err     error
}

// newSession logs in.
func newSession(ctx context.Context, user, host string) connection {
	ctx, cancel := context.WithCancel(ctx)
	args := sshArguments(ctx, user, host)
	hasMaster := exec.CommandContext(ctx, "ssh", append([]string{"-O", "check"}, args...)...).Run() == nil
	s := &session{cmd: exec.CommandContext(ctx, "ssh", append(args, remoteCommand)...), cancel: cancel, host: host}
	s.cmd.Stderr = &s.stderr
	s.cmd.WaitDelay = time.Second // a jump host's ssh, or a control master, can keep the pipes open
	stdin, inErr := s.cmd.StdinPipe()
	stdout, outErr := s.cmd.StdoutPipe()
	if s.err = errors.Join(inErr, outErr, s.cmd.Start()); s.err != nil {
		cancel()
		s.err = fmt.Errorf("%w; install the OpenSSH client", s.err)
		return s
	}
	context.AfterFunc(ctx, func() { _ = errors.Join(stdin.Close(), stdout.Close()) }) // ends a blocked run
	s.stdin = stdin
	s.replies = bufio.NewScanner(stdout)
	s.replies.Buffer(nil, maxReplyBytes)
	// A control master has logged in already, so ssh prints no loggedIn, and applies none of our timeouts.
	if hasMaster {
		timer := time.AfterFunc(shellTimeout, cancel)
		defer func() {
			if !timer.Stop() {
				s.err = fmt.Errorf("ssh's shared connection does not respond; end it with ssh -O exit %s, and apply again", strings.TrimPrefix(user+"@"+host, "@"))
			}
		}()
	}
	// A shell that reads this in place of remoteCommand has no size. It gets nothing else.
	if size, err := s.exchange(frame(`echo "` + marker + `$size"`)); err == nil && size == "" {
		s.close()
		s.err = errShell
	} else if err == nil {
		_, _ = io.WriteString(stdin, frame(nodeScript)) // the first request reports a failure
	}
	return s
}

func encode(text string) string { return "'" + base64.StdEncoding.EncodeToString([]byte(text)) + "'" }

// frame returns commands as remoteCommand reads them. With the braces, none runs if they are cut short.
func frame(commands string) string {
	commands = "{\n" + commands + "\n}\n"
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
	words := []string{"run"}
	for _, arg := range r.args {
		words = append(words, encode(arg))
	}
	return text.String() + frame(strings.Join(words, " "))
}

func (s *session) run(r request) (reply, error) {
	text, err := s.exchange(r.frames())
	if err != nil {
		return reply{}, err
	}
	return parseReply(text)
}

// exchange sends input, and returns what follows the next marker.
func (s *session) exchange(input string) (string, error) {
	if s.err != nil {
		return "", s.err
	}
	timer := time.AfterFunc(requestTimeout, s.cancel)
	timeout := fmt.Errorf("no response within %s; see whether ssh %s true ends, and whether the machine is overloaded", requestTimeout, s.host)
	_, _ = io.WriteString(s.stdin, input) // if ssh has ended, its message says why
	var lastLine string                   // of the login's own scripts, which may refuse it
	for s.replies.Scan() {
		line := strings.TrimSuffix(s.replies.Text(), "\r")
		if _, text, found := strings.Cut(line, marker); found {
			timer.Stop()
			return text, nil
		}
		if line == loggedIn {
			timer.Reset(shellTimeout)
			timeout = errShell
		} else {
			lastLine = line
		}
	}
	inTime := timer.Stop()
	s.close()
	s.err = timeout
	if inTime {
		s.err = withRemedy(cmp.Or(strings.Join(strings.Fields(s.stderr.String()+lastLine), " "), "the connection has ended"), s.host)
	}
	return "", s.err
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
