package explain

import (
	"cmp"
	"strings"
)

// displayPhrases maps the cluster's reason and event names to standard terms. Logs, metrics and the
// API publish the originals, so those cannot be changed.
var displayPhrases = map[string]string{
	"in step":                            "finished joining",
	"loss of the active":                 "failover",
	"hand-off, stopping":                 "switchover for shutdown",
	"hand-off, take-back":                "failback",
	"hand-off, operator":                 "manual switchover",
	"hand-off, can't accept connections": "switchover, cannot accept connections",
	"hand-off begins":                    "switchover started",
	"hand-off ended":                     "switchover aborted",
	"prepare ended":                      "switchover preparation aborted",
	"asks to take over":                  "failback requested",
	"two actives":                        "split brain",
	"another active beyond reach":        "split brain with an unreachable node",
	"offer begins":                       "state transfer started",
	"offer taken":                        "state transfer completed",
	"offer ended":                        "state transfer aborted",
	"offer broken off":                   "state transfer aborted",
	"waking":                             "checking peers after a pause",
	"awake":                              "resumed after a pause",
	"went on behind":                     "promoted without the latest events",
	"hash differs":                       "state divergence",
	"barred":                             "ineligible for promotion",
	"acknowledging alone":                "responding without a standby",
}

// Phrase looks up a name in displayPhrases, and keeps any details that follow a colon.
func Phrase(text string) string {
	name, _, _ := strings.Cut(text, ": ")
	return cmp.Or(displayPhrases[name], name) + text[len(name):]
}
