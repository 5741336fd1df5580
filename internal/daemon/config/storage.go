package config

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"holdfast/internal/quorum/store"
	"holdfast/internal/storage/journal"
	"holdfast/internal/storage/tokenmark"
)

// DataDirAdvice names both ways out for a node that cannot use its default data directory.
const DataDirAdvice = "set HOLDFAST_DATA_DIR to a writable directory, or set HOLDFAST_JOURNAL=off, with which a restart forgets all locks"

// deriveStorage sets the default data directory, and turns off the defaults that do not apply.
func (s *Settings) deriveStorage() {
	if s.Raft() { // checkRaft refuses these two if they are set
		s.Journal, s.Replication = "off", "async"
	}
	switch port := s.fixedPort(); {
	case s.IsSet("HOLDFAST_DATA_DIR"):
	case s.Raft():
		s.DataDir = path(serviceStateDir())
	case port == 0 && !s.IsSet("HOLDFAST_JOURNAL"): // no client could find the node again after a restart
		s.Journal = "off"
	case port != 0 && !onWindows:
		s.deriveDataDir(port)
	}
}

// fixedPort returns the native port or, if that is 0, the HTTP port.
func (c *Config) fixedPort() int {
	if _, port := splitAddr(c.NativeAddr); port != 0 {
		return port
	}
	_, port := splitAddr(c.HTTPAddr)
	return port
}

func (s *Settings) deriveDataDir(port int) {
	dir := serviceStateDir()
	if state := userStateDir(); dir == "" && state != "" {
		dir, s.inUserState = filepath.Join(state, "holdfast", s.folderName(port)), true
	}
	// Without a journal no directory is needed. One that exists still serves for the token high-water
	// mark, and its journal must be set aside before it goes stale.
	if s.Journal != "off" || tokenmark.IsWritableDir(dir) {
		s.DataDir = path(dir)
	}
}

// folderName tells the nodes of one machine apart. It must stay the same when a node is opened to the
// network, renamed or added to a cluster, because the node would otherwise forget its locks. So it
// is the port, and has the host only for a further loopback address such as 127.0.0.2.
func (c *Config) folderName(port int) string {
	host, _ := splitAddr(c.NativeAddr)
	if ip, _ := netip.ParseAddr(host); ip.Is4() && ip.IsLoopback() && host != "127.0.0.1" {
		return fmt.Sprintf("%s-%d", host, port)
	}
	return strconv.Itoa(port)
}

// serviceStateDir returns the directory that systemd or the image provides, or "".
func serviceStateDir() string {
	first, _, _ := strings.Cut(os.Getenv("STATE_DIRECTORY"), ":")
	return first
}

// userStateDir follows the XDG Base Directory Specification. It returns "" if there is no home directory.
func userStateDir() string {
	if dir := os.Getenv("XDG_STATE_HOME"); filepath.IsAbs(dir) {
		return dir
	}
	if home := os.Getenv("HOME"); filepath.IsAbs(home) {
		return filepath.Join(home, ".local", "state")
	}
	return ""
}

// InUserState reports whether the data directory is the default one in the user's state directory,
// whose parents the node creates too.
func (s *Settings) InUserState() bool { return s.inUserState }

// checkStorage reports the settings with which the node would not keep its locks.
func (s *Settings) checkStorage() {
	if !s.Valid("HOLDFAST_JOURNAL", "HOLDFAST_DATA_DIR", "HOLDFAST_NATIVE_ADDR", "HOLDFAST_HTTP_ADDR") {
		return
	}
	s.checkAbandonedData()
	switch {
	case s.Journal == "off" && !s.Raft():
	case s.DataDir != "":
		s.checkVolatileDataDir()
	case s.Raft(): // checkRaft reports it
	case s.fixedPort() == 0:
		s.addProblem("HOLDFAST_JOURNAL", "%s requires HOLDFAST_DATA_DIR, which has no default with port 0", string(s.Journal))
	default:
		s.addProblem("HOLDFAST_DATA_DIR", "has no default without HOME or XDG_STATE_HOME: "+DataDirAdvice)
	}
}

// checkAbandonedData refuses a configuration file that leads the service away from the locks in its own directory.
// The service's own file may: its directory has always been the one in use.
func (s *Settings) checkAbandonedData() {
	own := serviceStateDir()
	fromFile := strings.HasPrefix(s.lookup("HOLDFAST_DATA_DIR").source, sourceConfigPrefix) && !s.sources.isServiceFile(s.sources.configFile)
	if own == "" || !fromFile || resolvePath(own) == resolvePath(string(s.DataDir)) {
		return
	}
	if journal.Exists(own) || store.Exists(own) {
		s.addProblem("HOLDFAST_DATA_DIR", "%s names %s, but %s has this node's locks: remove the setting, or move the files there",
			s.sources.configFile, s.DataDir, own)
	}
}
