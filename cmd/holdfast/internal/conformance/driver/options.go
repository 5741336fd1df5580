package driver

import (
	"encoding/hex"
	"fmt"
	"time"

	"holdfast/client"
	"holdfast/cmd/holdfast/internal/conformance/lines"
)

// What WithPing and WithReleaseRetry take together and the options name apart:
// the client's own defaults.
const (
	pingEvery    = 5 * time.Second
	pingTimeout  = 3 * time.Second
	releaseEvery = 200 * time.Millisecond
)

func clientOptions(o *lines.Options) (opts []client.Option) {
	if o == nil {
		return nil
	}
	if o.Owner != "" {
		opts = append(opts, client.WithOwner(o.Owner))
	}
	if o.AuthToken != "" {
		opts = append(opts, client.WithAuthToken(o.AuthToken))
	}
	if o.PingMS != 0 || o.PingTimeoutMS != 0 {
		opts = append(opts, client.WithPing(orElse(o.PingMS, pingEvery), orElse(o.PingTimeoutMS, pingTimeout)))
	}
	if o.Patience {
		opts = append(opts, client.WithPatience())
	}
	if o.ReconnectMS != 0 {
		opts = append(opts, client.WithReconnect(milli(o.ReconnectMS)))
	}
	if o.ReleaseRetryMS != 0 {
		opts = append(opts, client.WithReleaseRetry(milli(o.ReleaseRetryMS), releaseEvery))
	}
	if o.Follow == lines.FollowConfigured {
		opts = append(opts, client.WithFollow(client.FollowConfigured))
	}
	return opts
}

func orElse(ms int64, otherwise time.Duration) time.Duration {
	if ms == 0 {
		return otherwise
	}
	return milli(ms)
}

func acquireOptions(cmd *lines.Command) (opts []client.AcquireOption, err error) {
	if cmd.LeaseMS != 0 {
		opts = append(opts, client.WithLease(milli(cmd.LeaseMS)))
	}
	if cmd.WaitMS != nil && *cmd.WaitMS != 0 {
		opts = append(opts, client.WithWait(milli(*cmd.WaitMS)))
	}
	if cmd.Mode == lines.ModeShared {
		opts = append(opts, client.Shared())
	}
	if cmd.Slots != 0 {
		opts = append(opts, client.WithSlots(cmd.Slots))
	}
	if cmd.AutoExtend {
		opts = append(opts, client.WithAutoExtend())
	}
	if cmd.Bound {
		opts = append(opts, client.BoundToConnection())
	}
	if cmd.Ticket != "" {
		ticket, err := hex.DecodeString(cmd.Ticket)
		if err != nil || len(ticket) != 16 {
			return nil, fmt.Errorf("ticket %q: want 32 hex digits", cmd.Ticket)
		}
		opts = append(opts, client.WithTicket([16]byte(ticket)))
	}
	return opts, nil
}
