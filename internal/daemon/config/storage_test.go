//go:build unix

package config

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"holdfast/internal/test/testenv"
)

func TestDefaultStorage(t *testing.T) {
	existing := t.TempDir()
	const xdg, service = "XDG_STATE_HOME=/state", "STATE_DIRECTORY=/service"
	cluster := []string{xdg, remotePeersEnv, behindProxyEnv, clusterSecretEnv, "HOLDFAST_NODE=n2"}
	raft := slices.Concat(cluster, []string{"HOLDFAST_CLUSTER_MODE=raft"})
	noPorts := []string{xdg, service, "HOLDFAST_NATIVE_ADDR=127.0.0.1:0", "HOLDFAST_HTTP_ADDR=127.0.0.1:0"}
	for name, c := range map[string]struct {
		vars []string
		want string // the directory and the journal, or a part of the problem
	}{
		"XDG_STATE_HOME":        {[]string{xdg, "HOME=/me"}, "/state/holdfast/7620 always"},
		"HOME":                  {[]string{"XDG_STATE_HOME=relative", "HOME=/me"}, "/me/.local/state/holdfast/7620 always"},
		"neither":               {[]string{"XDG_STATE_HOME=", "HOME="}, DataDirAdvice},
		"neither, journal off":  {[]string{"XDG_STATE_HOME=", "HOME=", "HOLDFAST_JOURNAL=off"}, " off"},
		"a service":             {[]string{xdg, service + ":/second"}, "/service always"},
		"an explicit directory": {[]string{xdg, service, "HOLDFAST_DATA_DIR=/mine"}, "/mine always"},
		"another port":          {[]string{xdg, "HOLDFAST_NATIVE_ADDR=127.0.0.1:7630"}, "/state/holdfast/7630 always"},
		"another loopback":      {[]string{xdg, "HOLDFAST_NATIVE_ADDR=127.0.0.2:7620"}, "/state/holdfast/127.0.0.2-7620 always"},
		"opened to the network": {[]string{xdg, "HOLDFAST_NATIVE_ADDR=10.0.0.1:7620", anonymousEnv}, "/state/holdfast/7620 always"},
		"added to a cluster":    {cluster, "/state/holdfast/7620 always"},
		"only an HTTP port":     {[]string{xdg, "HOLDFAST_NATIVE_ADDR=127.0.0.1:0"}, "/state/holdfast/7621 always"},
		"port 0":                {noPorts, " off"},
		"port 0, a directory":   {append(noPorts, "HOLDFAST_DATA_DIR=/mine"), "/mine always"},
		"port 0, a journal":     {append(noPorts, "HOLDFAST_JOURNAL=always"), "no default with port 0"},
		"interval":              {[]string{xdg, "HOLDFAST_JOURNAL=interval"}, "/state/holdfast/7620 interval"},
		"off":                   {[]string{xdg, "HOLDFAST_JOURNAL=off"}, " off"},
		"off, in a service":     {[]string{"STATE_DIRECTORY=" + existing, "HOLDFAST_JOURNAL=off"}, existing + " off"},
		"Raft":                  {raft, "is required with HOLDFAST_CLUSTER_MODE=raft"},
		"Raft, in a service":    {append(raft, service), "/service off"},
	} {
		s := loadEnv(t, c.vars...)
		if got := fmt.Sprint(s.DataDir, " ", s.Journal); (len(s.Problems) > 0 || got != c.want) && (len(s.Problems) != 1 || c.want[0] == ' ' || !strings.Contains(s.Problems[0], c.want)) {
			t.Errorf("%s: %q, problems %q; want %q", name, got, s.Problems, c.want)
		}
	}
	if !loadEnv(t, cluster...).NodeConfig().Cluster.Machine.Ack || loadEnv(t, raft...).NodeConfig().Cluster.Machine.Ack {
		t.Error("ack must be the default of priority mode, and only of that")
	}
}

func TestConfigFileMustNotLeaveTheServicesLocksBehind(t *testing.T) {
	for _, stored := range []string{"", "token-mark", "journal", "raft/0.wal"} {
		service := t.TempDir()
		if stored != "" {
			os.Mkdir(filepath.Join(service, filepath.Dir(stored)), 0o700)
			os.WriteFile(filepath.Join(service, stored), nil, 0o600)
		}
		load := func(dir string, vars ...string) *Settings {
			file := writeTempFile(t, "HOLDFAST_JOURNAL=off\nHOLDFAST_DATA_DIR="+dir)
			return loadArgs(t, []string{"--config", file}, append(vars, "STATE_DIRECTORY="+service)...)
		}
		s := load(service + "/other")
		hasLocks := stored == "journal" || stored == "raft/0.wal"
		if strings.Contains(fmt.Sprint(s.Problems), "has this node's locks") != hasLocks || s.Journal != "off" || string(s.DataDir) != service+"/other" {
			t.Errorf("with %q: %s %s, problems %q", stored, s.DataDir, s.Journal, s.Problems)
		}
		for _, s := range []*Settings{load(service + "/"), load("/other", "HOLDFAST_DATA_DIR=/mine")} {
			if len(s.Problems) > 0 {
				t.Errorf("%s with %q: %q", s.DataDir, stored, s.Problems)
			}
		}
	}
}

func TestDirectoryThatSystemdEmptiesIsRefused(t *testing.T) {
	for _, dir := range []string{"/tmp/data", "/run/data"} {
		for journal, refused := range map[string]bool{"": true, "interval": true, "off": false} {
			testenv.Set(t, "HOLDFAST_DATA_DIR="+dir, "HOLDFAST_JOURNAL="+journal)
			if got := Load(Sources{Systemd: true, PrivateTmp: true}).Problems; strings.Contains(fmt.Sprint(got), "would lose all locks") != refused {
				t.Errorf("%s, journal %q: %q", dir, journal, got)
			}
			if got := Load(Sources{}).Problems; len(got) > 0 {
				t.Errorf("%s without systemd: %q", dir, got)
			}
		}
	}
}
