package rollout

import (
	"maps"
	"slices"
	"strings"

	"holdfast/internal/auth"
	"holdfast/internal/base/envfile"
)

// Action is what a step does to a node.
type Action string

// The actions. The first three install files.
const (
	Reload  Action = "reload" // a node that is down only gets the files
	Start   Action = "start"
	Restart Action = "restart"
	Check   Action = "check" // connect as a client would, which also follows the first three
	Stop    Action = "stop and disable"
	Remove  Action = "remove" // from the members of a Raft cluster
	Wait    Action = "wait for"
)

// Step is one step of a plan.
type Step struct {
	Action Action
	Node   string
	Detail string // what changes, or what a Wait waits for; never a secret

	Config  Config   // what the node should have, which is validated as a whole
	Files   []string // the files of Config to install
	Package bool     // install the package too

	NeedsConsent bool // member can-stop must agree before the process ends
	// An urgent step is taken also after another has failed, and is not undone: it revokes auth tokens, or restores the service.
	Urgent bool

	// In priority mode, a node that starts and reaches no other one serves alone. So its machine must
	// reach the active node first. If there is none, all nodes get their files, and then start together.
	MustReachActive, StartsTogether bool
}

func (s Step) String() string {
	switch {
	case s.Detail == "":
		return string(s.Action) + " " + s.Node
	case s.Action == Wait:
		return string(s.Action) + " " + s.Node + " " + s.Detail
	}
	return string(s.Action) + " " + s.Node + ": " + s.Detail
}

// changedKeys returns the keys that have different values in a and b, sorted.
func changedKeys(a, b map[string]string) []string {
	keys := append(slices.Sorted(maps.Keys(a)), slices.Sorted(maps.Keys(b))...)
	slices.Sort(keys)
	return slices.DeleteFunc(slices.Compact(keys), func(key string) bool { return a[key] == b[key] })
}

// changedFiles returns the files of want that differ from those of have.
func changedFiles(have, want Config) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(want.Files)), func(name string) bool {
		content, found := have.Files[name]
		return found && content == want.Files[name]
	})
}

// describeFiles names the files, with the settings and the auth tokens that change in them.
func describeFiles(have, want Config, files []string) (descriptions []string) {
	for _, name := range files {
		var changes []string
		switch {
		case len(have.Peers) == 0: // a new machine, on which everything changes
		case name == EnvFile:
			for _, setting := range changedKeys(have.Settings, want.Settings) {
				changes = append(changes, setting+": "+have.display(setting)+" -> "+want.display(setting))
			}
		case name == want.FileOf("HOLDFAST_TOKENS_FILE"):
			changes = describeTokens(tokensByName(have.Files[name]), tokensByName(want.Files[name]))
		}
		if len(changes) > 0 {
			name += " (" + strings.Join(changes, ", ") + ")"
		}
		descriptions = append(descriptions, name)
	}
	return descriptions
}

// display returns the value of a setting for a plan.
func (c Config) display(setting string) string {
	value, isSet := c.Settings[setting]
	_, namesFile := c.Files[c.FileOf(setting)]
	switch {
	case !isSet:
		return "(unset)"
	case !namesFile && envfile.MayBeSecret(setting, value):
		return "(hidden)"
	}
	return strings.Join(strings.Fields(value), " ")
}

func describeTokens(have, want map[string]string) (changes []string) {
	for _, name := range changedKeys(have, want) {
		switch {
		case have[name] == "":
			changes = append(changes, "add "+name)
		case want[name] == "":
			changes = append(changes, "revoke "+name)
		default:
			changes = append(changes, "change "+name)
		}
	}
	return changes
}

// tokensByName returns the lines of a tokens file for each name. It skips invalid lines, which a damaged machine may have.
func tokensByName(file string) map[string]string {
	lines := map[string]string{}
	for line := range strings.SplitSeq(file, "\n") {
		if tokens, _ := auth.Parse([]byte(line)); len(tokens) == 1 {
			lines[tokens[0].Name] += line
		}
	}
	return lines
}
