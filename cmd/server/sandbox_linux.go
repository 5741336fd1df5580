package main

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"holdfast/internal/daemon/config"
)

// checkSandbox reports the paths of s that the unit's sandbox hides or makes read-only; see systemd.exec(5). It returns whether
// the service finds the data directory as this process does.
func (c *serviceCheck) checkSandbox(s *config.Settings) (sameDataDir bool) {
	files := s.Files()
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if directive := c.unit.hiddenBy(files[name]); directive != "" {
			c.problems = append(c.problems, fmt.Sprintf("%s: the unit's %s= hides %s from the service; move it to /etc/holdfast", name, directive, files[name]))
		}
	}
	for _, path := range c.unit.words("ReadWritePaths") {
		if _, err := os.Stat(path); os.IsNotExist(err) && filepath.IsAbs(path) && !config.Within(path, c.unit.managedDirs()...) {
			c.problems = append(c.problems, "ReadWritePaths=: "+path+" does not exist; create it for the service's user")
		}
	}
	return s.DataDir == "" || c.checkDataDir(s)
}

func (c *serviceCheck) checkDataDir(s *config.Settings) (same bool) {
	dir := string(s.DataDir)
	var empty []string // at the start
	if c.unit.hasPrivateTmp() {
		empty = slices.Clone(config.TempDirs)
	}
	for _, managed := range c.unit.managedDirs() {
		info, err := os.Stat(managed)
		if os.IsNotExist(err) {
			empty = append(empty, managed)
		} else if err == nil && int(info.Sys().(*syscall.Stat_t).Uid) != os.Getuid() && config.Within(dir, managed) {
			c.warnings = append(c.warnings, "HOLDFAST_DATA_DIR: not checked, because systemd has yet to give "+managed+" to the service's user")
			return false
		}
	}
	switch {
	case config.Within(filepath.Dir(filepath.Dir(filepath.Clean(dir))), empty...):
		c.problems = append(c.problems, "HOLDFAST_DATA_DIR: the parent of "+dir+" will not exist for the service")
	case config.Within(dir, empty...):
	case c.unit.hiddenBy(dir) != "" || c.unit.makesReadOnly(dir):
		c.problems = append(c.problems, "HOLDFAST_DATA_DIR: "+dir+" is not writable; "+s.SandboxAdvice())
	default:
		return true
	}
	return false
}

func (u unit) hasPrivateTmp() bool {
	return u.value("PrivateTmp") != "" && u.value("PrivateTmp") != "false"
}

// hiddenBy returns the directive that hides path from the service, or "".
func (u unit) hiddenBy(path string) string {
	switch home := u.value("ProtectHome"); {
	case (home == "true" || home == "tmpfs") && config.Within(path, config.HomeDirs...):
		return "ProtectHome"
	case u.hasPrivateTmp() && config.Within(path, config.TempDirs...):
		return "PrivateTmp"
	}
	return ""
}

func (u unit) makesReadOnly(path string) bool {
	writable := u.managedDirs()
	for _, word := range u.words("ReadWritePaths") {
		writable = append(writable, strings.TrimLeft(word, "-+"))
	}
	switch system := u.value("ProtectSystem"); {
	case config.Within(path, writable...):
		return false
	case config.Within(path, config.HomeDirs...):
		return u.value("ProtectHome") == "read-only"
	case config.Within(path, "/usr", "/boot"):
		return system == "true" || system == "full" || system == "strict"
	case config.Within(path, "/etc"):
		return system == "full" || system == "strict"
	default:
		return system == "strict" && !config.Within(path, "/dev/shm")
	}
}

// managedDirs returns the directories that systemd creates for the service's user.
func (u unit) managedDirs() (dirs []string) {
	for name, parent := range map[string]string{
		"StateDirectory": "/var/lib", "CacheDirectory": "/var/cache", "LogsDirectory": "/var/log", "RuntimeDirectory": "/run",
	} {
		for _, word := range u.words(name) {
			dirs = append(dirs, filepath.Join(parent, word))
		}
	}
	return dirs
}

// allowsLowPorts reports whether the service's user gets the capability to listen on a port below 1024.
func (u unit) allowsLowPorts() bool {
	grants := func(directive string) (granted bool) {
		for _, line := range u[directive] {
			if line == "~" { // all
				granted = true
			} else if strings.Contains(strings.ToUpper(line), "CAP_NET_BIND_SERVICE") {
				granted = !strings.HasPrefix(line, "~")
			}
		}
		return granted
	}
	_, bounded := u["CapabilityBoundingSet"]
	return grants("AmbientCapabilities") && (!bounded || grants("CapabilityBoundingSet"))
}
