package native

import (
	"fmt"
	"net"
	"time"

	"holdfast/internal/base/socket"
)

// keepaliveProbes is how many TCP keepalive probes may go unanswered.
const keepaliveProbes = 3

// setKeepalive lets the kernel detect a dead client. Keepalive probes cover an idle connection.
// TCP_USER_TIMEOUT gives unacknowledged data the same limit, instead of the 15 minutes that
// retransmission would take. Go disables Nagle's algorithm by default.
func setKeepalive(tc *net.TCPConn, interval time.Duration) error {
	if interval <= 0 {
		return nil
	}
	err := tc.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: interval, Interval: interval, Count: keepaliveProbes})
	if err != nil {
		return fmt.Errorf("set keepalive: %w", err)
	}
	if err := socket.SetUserTimeout(tc, (1+keepaliveProbes)*interval); err != nil {
		return fmt.Errorf("set user timeout: %w", err)
	}
	return nil
}
