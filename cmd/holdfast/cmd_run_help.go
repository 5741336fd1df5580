package main

import (
	"strings"

	"holdfast/cmd/holdfast/internal/child"
)

// runHelp returns the description of run on this system.
func runHelp() string {
	intro := runIntroLeavingDaemons
	if child.AwaitsDaemons {
		intro = runIntroAwaitingDaemons
	}
	return strings.Join([]string{intro, runLocksHelp, runStoppingHelp, runExitHelp}, "\n\n")
}

const runIntroAwaitingDaemons = `Wait for the lock on KEY, run CMD, and release the lock when CMD and its
descendants have ended. The lease is extended automatically.

A daemon that CMD starts, such as gpg-agent, keeps the lock too; run says so,
even with -q. --release-on-exit releases when CMD itself exits, and leaves such
processes running.`

const runIntroLeavingDaemons = `Wait for the lock on KEY, run CMD, and release the lock when CMD exits. The
lease is extended automatically.

A daemon that CMD starts, such as Gradle's, goes on without the lock; run names
it, except with -q or --release-on-exit. If CMD is stopped instead, run stops
the descendants that remain after --kill-after, and keeps the lock until they
have ended.`

const runLocksHelp = `CMD gets HOLDFAST_KEY and HOLDFAST_FENCING_TOKEN. Holdfast's secrets are removed
from its environment; --pass-credentials passes on those of the client, which
holdfast commands inside CMD need. A run or acquire there inherits the owner
label through _HOLDFAST_RUN_OWNER, so that deadlocks between jobs are reported.

With --slots, CMD gets the lowest free slot number, from 0, in HOLDFAST_SLOT.
It is unset until all nodes have been upgraded to a version with slot numbers.
A run without --slots passes on that of an enclosing run. With --weight, CMD
gets that many numbers at once, separated by commas, such as 0,3.

With --also-key, run takes all keys in ascending order, so two such runs cannot
deadlock. It gets all or none, --wait covers all of them, and losing one counts
as losing the lock. CMD also gets HOLDFAST_RUN_KEYS (one per line) and their
fencing tokens in HOLDFAST_RUN_FENCES (separated by spaces), in the order given;
HOLDFAST_KEY is KEY. --slots takes only one key.

--hold-at-least makes a cron job run once per period although hosts start it
seconds apart: run returns when CMD ends, and the key stays held for the rest.`

const runExitHelp = `Exit codes: CMD's own; 75 not acquired; 76 lost, or not extended in time, while
CMD ran; 124 ended by --max-hold; 125 holdfast itself failed; 126 CMD is not
executable; 127 CMD was not found; 128+n CMD or the wait was ended by signal n.`
