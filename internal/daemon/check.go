package daemon

import (
	"context"
	"log/slog"
	"net"
	"path/filepath"
	"time"

	"holdfast/internal/daemon/config"
	"holdfast/internal/daemon/logging"
	"holdfast/internal/quorum"
	"holdfast/internal/quorum/store"
	"holdfast/internal/replica"
	"holdfast/internal/storage/journal"
	"holdfast/internal/storage/tokenmark"
)

// CheckSettings logs the warnings that a start would log about certificates and listeners.
func CheckSettings(s *config.Settings, logs *logging.Logger) {
	d := &Daemon{cfg: s, rootLogger: logs, log: logs.Component("server")}
	if len(s.Problems) == 0 {
		if d.openCertificates() == nil && d.certs != nil {
			d.certs.WarnOfExpiry(time.Now())
		}
		d.warnAboutSettings(resolve(string(s.NativeAddr)), resolve(string(s.HTTPAddr)))
	}
}

// CheckDataDir logs the warnings and returns the error that a start would find in the data
// directory. It runs the steps of New on a read-only view of that directory and builds no lock
// table, so it can run beside the node.
func CheckDataDir(s *config.Settings, logs *logging.Logger) error {
	d := &Daemon{cfg: s, rootLogger: logs, log: logs.Component("server")}
	if (s.Raft() && len(s.Peers) == 0) ||
		!s.Valid("HOLDFAST_DATA_DIR", "HOLDFAST_JOURNAL", "HOLDFAST_CLUSTER_MODE", "HOLDFAST_NODE", "HOLDFAST_MAX_CLUSTER_VERSION") {
		return nil // s.Problems says why
	}
	if s.AwaitsStateDir() {
		return nil
	}
	d.host.OpenDataDir = func(path string) (DataDir, uint64, error) {
		dir := &readOnlyDataDir{path: path, checkEvents: new(s.NodeConfig()).CheckEvents}
		if s.InUserState() {
			path = firstMissingDir(path)
		}
		return dir, 0, tokenmark.Check(path)
	}
	defer d.closeAll()
	return d.withOptionalDataDir(d.checkDataDir)
}

func (d *Daemon) checkDataDir() error {
	cfg, err := d.openDataDir()
	if err != nil {
		return err
	}
	if err := cfg.CheckJournal(); err != nil {
		return d.dataDirError(err)
	}
	return nil
}

// resolve returns the address that a listener on addr would have, or an unspecified one.
func resolve(addr string) net.Addr {
	if resolved, err := net.ResolveTCPAddr("tcp", addr); err == nil {
		return resolved
	}
	return &net.TCPAddr{}
}

// warnAboutSettings warns about settings that the operator may not have intended. Its arguments are
// the addresses of the listeners.
func (d *Daemon) warnAboutSettings(native, http net.Addr) {
	if entry, remote := d.cfg.RemoteEntry(); remote {
		for _, port := range []struct {
			setting string
			addr    net.Addr
		}{{"HOLDFAST_NATIVE_ADDR", native}, {"HOLDFAST_HTTP_ADDR", http}} {
			if isLoopback(port.addr) {
				d.log.Warn("listening on loopback only, but HOLDFAST_PEERS lists this node at another address",
					"event", "hidden", "setting", port.setting, "address", port.addr.String(), "peers_entry", entry)
			}
		}
	}
	if wanted := int(d.cfg.MaxConnections); d.cfg.ConnectionLimit() < wanted {
		level := slog.LevelInfo
		if d.cfg.IsSet("HOLDFAST_MAX_CONNECTIONS") {
			level = slog.LevelWarn
		}
		d.log.Log(context.Background(), level, "the limit on file descriptors allows fewer connections than HOLDFAST_MAX_CONNECTIONS: raise ulimit -n",
			"event", "limit", "connections", d.cfg.ConnectionLimit(), "wanted", wanted)
	}
}

// readOnlyDataDir is the DataDir of CheckDataDir. It has only the methods that openDataDir calls.
type readOnlyDataDir struct {
	DataDir     // nil
	path        string
	checkEvents func(run []byte) error
	journal     *journal.View // nil until OpenJournal
}

func (d *readOnlyDataDir) OpenJournal(cfg journal.Config) (*journal.Log, error) {
	d.journal = journal.NewView(d.path)
	cfg.Dir, cfg.Disk = d.path, d.journal
	return journal.Open(cfg)
}

func (d *readOnlyDataDir) SetJournalAside() (bool, error) { return journal.Exists(d.path), nil }

func (d *readOnlyDataDir) RefuseRaftLog() error { return refuseRaftLog(d.path) }

// OpenRaftLog returns no entries, so it sets WasMember only if the log is really missing.
func (d *readOnlyDataDir) OpenRaftLog(node string, log *slog.Logger) (cfg quorum.Config, _ replica.Time, err error) {
	if err := refuseIncompleteLog(d.path); err != nil {
		return cfg, 0, err
	}
	found, err := store.Check(d.path, node, log, d.checkEvents)
	if err == nil && !found {
		cfg.WasMember, err = fileExists(filepath.Join(d.path, memberFile))
	}
	return cfg, quorum.ClockStart, err
}

func (d *readOnlyDataDir) Close() error {
	if d.journal == nil {
		return nil
	}
	return d.journal.Close()
}

// firstMissingDir returns the outermost directory of path that does not exist, or path.
func firstMissingDir(path string) string {
	parent := filepath.Dir(path)
	if exists, err := fileExists(parent); exists || err != nil {
		return path
	}
	return firstMissingDir(parent)
}
