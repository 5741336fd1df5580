package ui

import "strings"

// phrases translates the reasons and event names of the cluster. Logs, metrics and the API
// publish those, so they cannot be changed at their source.
var phrases = map[string]string{
	"in step":                            "in sync",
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

// phrase translates a name that may be followed by a colon and details.
func phrase(text string) string {
	name, _, _ := strings.Cut(text, ": ")
	return orElse(phrases[name], name) + text[len(name):]
}
