package main

import (
	"os"
	"regexp"
)

// serviceFile is the --config file of deploy/systemd/holdfastd.service.
const serviceFile = "/etc/holdfast/env"

// serviceCgroupPattern matches the cgroup of the service, and that of its check in checkunit.sh.
var serviceCgroupPattern = regexp.MustCompile(`(?m)/holdfastd(-check-\d+)?\.service$`)

// isService reports whether this process is the systemd service, or checks its settings. No drop-in or wrapper changes
// the cgroup. The manual's check runs outside it, with the unit's file and state directory.
func isService(configFile string) bool {
	if os.Getenv("_HOLDFAST_IMAGE") != "" {
		return false
	}
	groups, _ := os.ReadFile("/proc/self/cgroup") // only Linux has it
	return serviceCgroupPattern.Match(groups) || (configFile == serviceFile && os.Getenv("STATE_DIRECTORY") != "")
}
