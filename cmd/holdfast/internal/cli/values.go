package cli

import (
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holdfast/internal/base/explain"
	"holdfast/internal/base/parse"
	"holdfast/wire"
)

// MaxDuration is the longest lease or wait: the protocol's limit of 32 bits of milliseconds,
// rounded down to whole hours.
const MaxDuration = math.MaxUint32 * time.Millisecond / time.Hour * time.Hour

// CheckLease validates --lease if it is given. It rejects 0, which would select the server's
// default although users mean "forever" or, with extend, "now".
func CheckLease(cmd *cobra.Command, d time.Duration) error {
	if cmd.Flags().Changed("lease") && (d < time.Millisecond || d > MaxDuration) {
		return UsageError(cmd, fmt.Errorf("--lease: %s; must be 1ms to %s", explain.ShortDuration(d), explain.ShortDuration(MaxDuration)))
	}
	return nil
}

// CheckAtLeast returns an error if a flag's value is below its minimum.
func CheckAtLeast[N int | time.Duration](flag string, value, minimum N) error {
	if value < minimum {
		return fmt.Errorf("--%s: %v; must be at least %v", flag, value, minimum)
	}
	return nil
}

// LeaseFlagError turns a server's error message about the lease into an error about --lease. It
// returns nil for any other message.
func LeaseFlagError(message string, lease time.Duration) error {
	if limit, ok := strings.CutPrefix(message, textAboutLease); ok {
		return fmt.Errorf("--lease: %s; %s", explain.ShortDuration(lease), limit)
	}
	return nil
}

// ParseToken parses a fencing token.
func ParseToken(s string) (uint64, error) {
	token, err := strconv.ParseUint(parse.Trim(s), 10, 64)
	switch {
	case err != nil && parse.KindOf([]byte(s)) == parse.SecretFile && !errors.Is(err, strconv.ErrRange):
		return 0, errors.New("the token must be the number that acquire printed, not an auth token")
	case err != nil || token == 0:
		return 0, fmt.Errorf("token %q: must be a number from 1 on, as acquire printed it", s)
	}
	return token, nil
}

// ParseTicket parses 32 hexadecimal digits, with or without a UUID's dashes.
func ParseTicket(s string) (wire.Ticket, error) {
	var t wire.Ticket
	digits := strings.ReplaceAll(parse.Trim(s), "-", "")
	n, err := hex.Decode(t[:], []byte(digits[:min(len(digits), 2*len(t))]))
	if err != nil || n != len(t) || len(digits) != 2*len(t) || t.IsZero() {
		return t, fmt.Errorf("--ticket %q: must be a random UUID or 32 hexadecimal digits, not all zero", s)
	}
	return t, nil
}

// CheckOwner validates an owner label. The error starts with "owner: ".
func CheckOwner(owner string) error {
	hello := wire.Request{Op: wire.OpHello, Version: wire.Version, Owner: []byte(owner)}
	return hello.Check()
}
