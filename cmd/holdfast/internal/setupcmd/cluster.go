package setupcmd

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/clusterdir"
	"holdfast/cmd/holdfast/internal/rollout"
	"holdfast/internal/auth"
	"holdfast/internal/base/explain"
)

// The files that are named in more than one place.
const (
	caCertFile     = "ca.crt"
	caKeyFile      = "ca.key"
	secretFile     = rollout.SecretFile
	tokensFile     = rollout.TokensFile
	adminTokenFile = clusterdir.AdminTokenFile
	adminEnvFile   = clusterdir.AdminEnvFile
	nodeCertFile   = "node.crt"
	nodeKeyFile    = "node.key"
)

// clusterFiles are the files beside the nodes' folders.
var clusterFiles = []string{caCertFile, caKeyFile, secretFile, tokensFile, adminTokenFile, adminEnvFile, clusterdir.RevisionsFile}

// cluster describes a new cluster. dir is absolute.
type cluster struct {
	dir      string
	nodes    rollout.Peers
	names    []string // further names of every node's certificate
	maxLease time.Duration
}

// files generates the content of the cluster's folder. The nodes' folders get no copy of the tokens
// file: a stale one would bring back a revoked token on a replaced machine.
func (c cluster) files(now time.Time) ([]file, error) {
	ca, caPair, err := newAuthority(now)
	if err != nil {
		return nil, err
	}
	adminToken, adminEntry, err := auth.New("admin", []string{"operate"}, nil)
	if err != nil {
		return nil, err
	}
	secret := rand.Text() + "\n"
	files := []file{
		{caCertFile, caPair.cert, public},
		{caKeyFile, caPair.key, private},
		{secretFile, secret, private},
		{tokensFile, adminEntry + "\n", private},
		{adminTokenFile, adminToken + "\n", private},
		{adminEnvFile, c.adminEnv(), private},
	}
	for _, n := range c.nodes {
		pair, err := ca.newNodePair(n, c.names, now)
		if err != nil {
			return nil, err
		}
		files = append(files,
			file{n.Name, "", folder},
			file{filepath.Join(n.Name, rollout.EnvFile), fmt.Sprintf(nodeEnvFormat, n.Name, c.nodes, explain.ShortDuration(c.maxLease)), private},
			file{filepath.Join(n.Name, caCertFile), caPair.cert, public},
			file{filepath.Join(n.Name, nodeCertFile), pair.cert, public},
			file{filepath.Join(n.Name, nodeKeyFile), pair.key, private},
			file{filepath.Join(n.Name, secretFile), secret, private})
	}
	return files, nil
}

const nodeEnvFormat = `# Settings of holdfastd, for /etc/holdfast/env. Only HOLDFAST_NODE differs between the nodes.
HOLDFAST_NODE=%s
# The first node that is up becomes the active one.
HOLDFAST_PEERS=%s
HOLDFAST_CLUSTER_MODE=raft
HOLDFAST_CLUSTER_SECRET_FILE=/etc/holdfast/cluster-secret
HOLDFAST_DATA_DIR=/var/lib/holdfast

# A longer lease is refused. If most nodes lose their disks, no lock can be granted for this long.
HOLDFAST_MAX_LEASE=%s

# Log every hold and wait that ends. On a busy cluster, list only the key prefixes that matter.
HOLDFAST_AUDIT_PREFIXES=*

# Listen on all interfaces.
HOLDFAST_NATIVE_ADDR=:7620
HOLDFAST_HTTP_ADDR=:7621
# Standbys forward HTTP requests, because most clients drop their auth token at a redirect.
HOLDFAST_HTTP_STANDBY=forward

HOLDFAST_TOKENS_FILE=/etc/holdfast/tokens
# A client can release and extend only the locks that it has acquired.
HOLDFAST_OWNER_ONLY=true
HOLDFAST_TLS_CERT=/etc/holdfast/node.crt
HOLDFAST_TLS_KEY=/etc/holdfast/node.key
HOLDFAST_TLS_CA=/etc/holdfast/ca.crt
`

const adminEnvFormat = `# For the operator's shell: . ./admin.env
# Correct the two paths if you move this folder.
export HOLDFAST_ADDRS=%s
export HOLDFAST_TLS_CA=%s
export HOLDFAST_AUTH_TOKEN_FILE=%s
`

func (c cluster) adminEnv() string {
	return fmt.Sprintf(adminEnvFormat, addresses(c.nodes, nil), quote(filepath.Join(c.dir, caCertFile)), quote(filepath.Join(c.dir, adminTokenFile)))
}

// addresses returns the value of HOLDFAST_ADDRS, for a shell. listenAddrs has each node's HOLDFAST_NATIVE_ADDR by its name.
func addresses(nodes rollout.Peers, listenAddrs map[string]string) string {
	var hosts []string
	for _, n := range nodes {
		_, port, _ := net.SplitHostPort(listenAddrs[n.Name]) // empty if it has none
		hosts = append(hosts, strings.TrimSuffix(net.JoinHostPort(n.Host, cmp.Or(port, "7620")), ":7620"))
	}
	return quote(strings.Join(hosts, ","))
}

var plainWordPattern = regexp.MustCompile(`^[\w@:,./-]+$`)

// quote returns text as one word of a POSIX shell.
func quote(text string) string {
	if plainWordPattern.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
