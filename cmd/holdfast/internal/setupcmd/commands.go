package setupcmd

import (
	"fmt"
	"regexp"
	"strings"
)

// installFunction copies a node's files and starts it. It leaves a node that is in use alone, which
// would be cut off from its cluster. It starts no node whose copy has failed, which would serve alone.
const installFunction = `install_node() { ssh -n "root@$2" 'if systemctl -q is-active holdfastd || ls /var/lib/holdfast 2>&1 | grep -qx -e raft -e journal; then
    echo "$(uname -n) already runs holdfastd, or has its data" >&2; exit 1; fi' &&
  scp "$1"/* tokens "root@[$2]:/etc/holdfast/" &&
  ssh -n "root@$2" 'chgrp -R holdfast /etc/holdfast && chmod -R g+rX /etc/holdfast && holdfastd check-service && systemctl enable --now holdfastd'; }
`

// installCommands returns the shell commands that start a new cluster.
func installCommands(c cluster) string {
	var s strings.Builder
	fmt.Fprintf(&s, "cd %s\n%s", quote(c.dir), installFunction)
	for _, n := range c.nodes {
		fmt.Fprintf(&s, "install_node %s %s\n", quote(n.name), quote(n.host))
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
		fmt.Fprintf(&s, "scp %s %s\n", quote(n.name+"/"+nodeCertFile), quote("root@"+n.bracketedHost()+":/etc/holdfast/"))
	}
	return s.String()
}

var plainWordPattern = regexp.MustCompile(`^[\w@:,./-]+$`)

// quote returns text as one word of a POSIX shell.
func quote(text string) string {
	if plainWordPattern.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
