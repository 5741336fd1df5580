package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"

	"holdfast/internal/daemon/config"

	systemd "github.com/coreos/go-systemd/v22/daemon"
)

const (
	// checkArgument, as the first argument, turns a start into a check. Unlike a variable, no setting can remove it, and an
	// older program refuses it. The ports of the running node follow, each as four hexadecimal digits and a comma.
	checkArgument = "--check-start="
	checkPassed   = "check passed\n"
	cannotNotify  = "cannot notify systemd\n" // precedes checkPassed
)

// checkStart is the part of check-service that runs inside the copy of the unit. It opens each port for a moment.
func checkStart(ctx context.Context, s *config.Settings, ownPorts string, stderr io.Writer) int {
	predictStart(s)
	for _, listener := range []struct{ setting, addr string }{{"HOLDFAST_NATIVE_ADDR", string(s.NativeAddr)}, {"HOLDFAST_HTTP_ADDR", string(s.HTTPAddr)}} {
		if !s.Valid(listener.setting) {
			continue
		}
		ln, err := new(net.ListenConfig).Listen(ctx, "tcp", listener.addr)
		addr, _ := net.ResolveTCPAddr("tcp", listener.addr) // Listen has reported any error
		switch {
		case err == nil:
			_ = ln.Close() // it has accepted nothing
		case errors.Is(err, syscall.EADDRINUSE) && strings.Contains(ownPorts, fmt.Sprintf("%04X,", addr.AddrPort().Port())):
		default:
			s.Problems = append(s.Problems, listener.setting+": "+err.Error())
		}
	}
	s.PrintProblems(stderr)
	if len(s.Problems) > 0 {
		return exitUsage
	}
	if sent, _ := systemd.SdNotify(false, "STATUS=checked"); !sent {
		fmt.Fprint(stderr, cannotNotify)
	}
	fmt.Fprint(stderr, checkPassed)
	return exitOK
}
