package explain

import (
	"strings"
	"time"
)

// ShortDuration formats d without trailing zero units: 24h, not 24h0m0s.
func ShortDuration(d time.Duration) string {
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(d.String())
}
