package applycmd

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
)

// loggedIn is the line that ssh prints once the login has succeeded.
const loggedIn = "holdfast-logged-in"

var errShell = errors.New("the login shell has not run the command. Let its startup files start another shell or read input " +
	"only in an interactive login, or name another login with --user")

var (
	ownTimeoutPattern = regexp.MustCompile(`(?m)^connecttimeout [1-9]`)
	jumpHostPattern   = regexp.MustCompile(`(?m)^proxy(jump|command) `)
)

// sshArguments override those settings of the operator's that are meant for an interactive login, as scp does.
// They limit the time to connect only if the operator has not.
func sshArguments(ctx context.Context, user, host string) []string {
	args := []string{"-T", "-o", "RemoteCommand=none", "-o", "ClearAllForwardings=yes", "-o", "ServerAliveInterval=5",
		"-o", "PermitLocalCommand=yes", "-o", "LocalCommand=echo " + loggedIn}
	target := []string{"--", host}
	if user != "" {
		target = []string{"-l", user, "--", host}
	}
	config, _ := exec.CommandContext(ctx, "ssh", append([]string{"-G"}, target...)...).Output() // the login reports any error
	switch {
	case ownTimeoutPattern.Match(config):
	case jumpHostPattern.Match(config): // the login there counts too
		args = append(args, "-o", "ConnectTimeout=30")
	default:
		args = append(args, "-o", "ConnectTimeout=10")
	}
	return append(args, target...)
}

// remedies has the step to take for each kind of message from ssh or sudo. The first match counts.
var remedies = []struct{ pattern, step string }{
	{`IDENTIFICATION HAS CHANGED`, "If the machine was reinstalled, run ssh-keygen -R HOST, and then ssh HOST to accept its new key"},
	{`Host key verification failed`, "Run ssh HOST once, and accept its host key if that is the right one"},
	{`sudo: .*(password|terminal|tty|not found)|sudoers`, "Let this login use sudo without a password, or log in as root with --user root"},
	{`Permission denied|authentication failures|account is`, "Authorize your ssh key there, or name another login with --user"},
	{`resolve hostname`, "Correct the name in DNS or in your ssh configuration, or in the folder with holdfast setup --remove and --add"},
	{`banner exchange`, "If a login at a jump host takes longer, raise ConnectTimeout for HOST in your ssh configuration. Otherwise check that the machine is up"},
	{`timed out|refused|No route|unreachable|not responding`, "Start the machine and its sshd, or see docs/running/production.md#replace-add-or-remove-a-node"},
	{``, "Make sure that ssh HOST true works"},
}

func withRemedy(message, host string) error {
	i := 0
	for !regexp.MustCompile(remedies[i].pattern).MatchString(message) {
		i++
	}
	return fmt.Errorf("%s. %s", strings.TrimSuffix(message, "."), strings.ReplaceAll(remedies[i].step, "HOST", host))
}
