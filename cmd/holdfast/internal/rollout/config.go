package rollout

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"holdfast/internal/base/envfile"
	"holdfast/internal/base/parse"
)

// The files and settings that are named in more than one place.
const (
	EnvFile    = "env"
	TokensFile = "tokens"
	SecretFile = "cluster-secret"

	PeersSetting = "HOLDFAST_PEERS"
	NodeSetting  = "HOLDFAST_NODE"
	holdSetting  = "HOLDFAST_MAX_CLUSTER_VERSION"
)

// Peer is an entry of HOLDFAST_PEERS.
type Peer = parse.Peer

// Peers is HOLDFAST_PEERS.
type Peers []Peer

// Index returns the position of the named node, or -1.
func (all Peers) Index(name string) int {
	return slices.IndexFunc(all, func(p Peer) bool { return p.Name == name })
}

// Has reports whether the named node is listed.
func (all Peers) Has(name string) bool { return all.Index(name) >= 0 }

func (all Peers) names() (names []string) {
	for _, p := range all {
		names = append(names, p.Name)
	}
	return names
}

func (all Peers) String() string {
	var entries []string
	for _, p := range all {
		entries = append(entries, p.Name+"="+p.URL())
	}
	return strings.Join(entries, ",")
}

// Config is a node's /etc/holdfast, as it is or as it should be.
type Config struct {
	Files    map[string]string // content by name
	Settings map[string]string // those of env that have a value; nil if env is invalid
	Peers    Peers
}

// NewConfig reads the settings among files. After an error, the result has only the files.
func NewConfig(files map[string]string) (Config, error) {
	assignments, err := envfile.Parse(files[EnvFile])
	if err != nil {
		return Config{Files: files}, err
	}
	c := Config{Files: files, Settings: map[string]string{}}
	for _, a := range assignments {
		c.Settings[a.Name] = a.Value
	}
	maps.DeleteFunc(c.Settings, func(_, value string) bool { return value == "" })
	scheme := "http"
	if c.Settings["HOLDFAST_TLS_CERT"] != "" {
		scheme = "https"
	}
	if c.Peers, err = parse.Peers(c.Settings[PeersSetting], scheme); err != nil {
		return Config{Files: files}, fmt.Errorf("%s %w", PeersSetting, err)
	}
	return c, nil
}

// With returns a copy of a valid configuration in which one setting has another value.
func (c Config) With(setting, value string) Config {
	if c.Settings[setting] == value {
		return c
	}
	return c.withFile(EnvFile, envfile.Set(c.Files[EnvFile], setting, value))
}

func (c Config) withFile(name, content string) Config {
	files := maps.Clone(c.Files)
	files[name] = content
	changed, _ := NewConfig(files) // Settings is nil if env is invalid
	return changed
}

// Name returns the node's name.
func (c Config) Name() string { return c.Settings[NodeSetting] }

// Self returns the node's entry in its own list, if it has one.
func (c Config) Self() Peer {
	if i := c.Peers.Index(c.Name()); i >= 0 {
		return c.Peers[i]
	}
	return Peer{}
}

// Mode returns the cluster mode.
func (c Config) Mode() string {
	return strings.ToLower(cmp.Or(c.Settings["HOLDFAST_CLUSTER_MODE"], "priority"))
}

// DataDir returns the data directory of the service, also if another line of env is damaged.
func (c Config) DataDir() string {
	settings := c.Settings
	if settings == nil {
		settings = ValidLines(c.Files[EnvFile])
	}
	return path.Clean(cmp.Or(settings["HOLDFAST_DATA_DIR"], "/var/lib/holdfast"))
}

// ValidLines returns the variables of those lines of an env file that are valid on their own.
func ValidLines(text string) map[string]string {
	values := map[string]string{}
	for line := range strings.Lines(text) {
		if all, _ := envfile.Parse(line); len(all) == 1 {
			values[all[0].Name] = all[0].Value
		}
	}
	return values
}

// FileOf returns the name of the file in /etc/holdfast that a setting refers to, or "".
func (c Config) FileOf(setting string) string {
	if dir, name := path.Split(path.Clean(c.Settings[setting])); dir == "/etc/holdfast/" {
		return name
	}
	return ""
}

// hasTokensIn reports whether the named file has auth tokens.
func (c Config) hasTokensIn(name string) bool {
	return name == c.FileOf("HOLDFAST_TOKENS_FILE") || name == c.FileOf("HOLDFAST_AUTH_TOKEN_FILE")
}

func (c Config) secretFile() string {
	return cmp.Or(c.FileOf("HOLDFAST_CLUSTER_SECRET_FILE"), SecretFile)
}

// Secrets returns the cluster secrets that the node accepts. It presents the first.
func (c Config) Secrets() []string {
	return parse.List(cmp.Or(c.Settings["HOLDFAST_CLUSTER_SECRET"], c.Files[c.secretFile()]))
}
