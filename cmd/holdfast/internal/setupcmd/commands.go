package setupcmd

import (
	"fmt"
	"regexp"
	"strings"
)

// startCommand runs on a node whose files have been copied.
const startCommand = "chgrp -R holdfast /etc/holdfast && chmod -R g+rX /etc/holdfast && holdfastd check-service && systemctl enable --now holdfastd"

// installCommands returns the shell commands that start a new cluster. A node is not started if
// its copy failed, because it would then serve alone.
func installCommands(c cluster) string {
	var s strings.Builder
	fmt.Fprintf(&s, "cd %s\n", quote(c.dir))
	fmt.Fprintf(&s, "start=%s\n", quote(startCommand))
	for _, n := range c.nodes {
		fmt.Fprintf(&s, "scp %s/* %s %s && ssh -n %s \"$start\"\n", quote(n.name), tokensFile, scpTarget(n), quote("root@"+n.host))
	}
	fmt.Fprintf(&s, ". ./%s\n", adminEnvFile)
	fmt.Fprintf(&s, "until holdfast member can-stop %s > /dev/null; do sleep 1; done\n", quote(c.nodes[0].name))
	s.WriteString("holdfast status\n")
	return s.String()
}

// renewCommands returns the shell commands that install new certificates. scp keeps the owner and
// the mode of a file that it overwrites.
func renewCommands(dir string, nodes []node) string {
	var s strings.Builder
	fmt.Fprintf(&s, "cd %s\n", quote(dir))
	for _, n := range nodes {
		fmt.Fprintf(&s, "scp %s %s\n", quote(n.name+"/"+nodeCertFile), scpTarget(n))
	}
	return s.String()
}

func scpTarget(n node) string { return quote("root@" + n.bracketedHost() + ":/etc/holdfast/") }

var plainWordPattern = regexp.MustCompile(`^[\w@:,./-]+$`)

// quote returns text as one word of a POSIX shell.
func quote(text string) string {
	if plainWordPattern.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
