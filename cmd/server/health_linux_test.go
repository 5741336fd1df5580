package main

import (
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"testing"

	"holdfast/internal/test/harness"
)

// Many containers have IPv6, but not on their loopback interface.
func TestHealthcheckWithoutIPv6Loopback(t *testing.T) {
	harness.NeedRoot(t, "a network namespace")
	harness.Need(t, "ip", "nsenter")
	t.Parallel()
	env := []string{"PATH=" + os.Getenv("PATH"), "HOLDFAST_HTTP_ADDR=[::]:7621", "HOLDFAST_ALLOW_ANONYMOUS=true", harness.StateEnv(t)}
	cmd := exec.Command("sh", "-ec", `ip link set lo up; ip -6 address flush dev lo; exec "$0"`, harness.Holdfastd.Path())
	cmd.Env, cmd.SysProcAttr = env, &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	harness.Start(t, cmd)
	harness.Poll(t, "a passing health check", func() bool {
		check := exec.Command("nsenter", "--net", "--target", strconv.Itoa(cmd.Process.Pid), harness.Holdfastd.Path(), "healthcheck")
		check.Env = env
		return check.Run() == nil
	})
}
