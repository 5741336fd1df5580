// Package ui is the operator dashboard: server-rendered pages that work without JavaScript. The
// scripts in web/static keep an open page current by fetching it again and patching the DOM.
//
// Each page has a view model, a struct built from the node's state by code that contains no HTML.
// The templates only render it, and escape all client-supplied text. Keys and owner labels that are
// displayed also pass through splitInvisible, which makes invisible characters visible.
//
// Only the forms in force.go and remove.go change the lock table. Each has its own confirmation
// page. A browser may send a form again at any time and to any node, so the result comes from the state
// and history of the hold or wait that it names (fate.go), and not from a memory of the request.
//
// # Updates
//
// While the pointer or a selection is in a list, or the focus is in Keys or Connections, the rows keep
// their places and those that have gone are struck out. The list catches up when the user leaves it. On
// a touch screen, a tap on a link that has just moved is ignored, so that it cannot hit another row.
//
// A page that is slow to load updates less often, to spare the node, and shows its age in the header.
//
// Pages poll if a proxy blocks WebSockets, and cost nothing while nobody has one open. If the node stops
// responding, an open page says within 15 s that its data is stale, and recovers by itself. History, Help
// and the forms update only their health line and the nodes' roles. A paused page and a background tab do
// not update, and a paused page hides "Healthy".
//
// # What a page shows
//
// In Raft mode a page can show changes that are not yet committed. Only the active node knows its clients'
// connections, the waiters without a ticket, who forced a release, and how far each standby lags. An auth
// token with key prefixes cannot open Connections or This node. Events shows grants and releases only for
// a key prefix. Keys omits the lease bar and the value for a key with more than 256 holders.
//
// A slot is marked "gone?" if its holder has stopped extending, or has lost the connection with which it
// extended or to which it is bound. It is "retired" if it is unused and above the limit after a resize,
// and "unknown" if it may belong to a holder beyond the first 10,000 or to one without a slot number.
//
// Invisible characters are shown as codes such as U+200B, which the browser's search does not match.
// Leading, trailing and repeated spaces are shown as ␣.
// Copying a key gives the original characters; for the codes, that needs JavaScript.
//
// # Folders and empty pages
//
// Prefixes that end with "/" or ":" are shown as folders. Levels without a choice are skipped, so URLs
// are grouped by the first part in which they differ. A prefix with only one key gets no folder. Each
// page examines up to 10,000 prefixes; "More prefixes" continues after them.
//
// If nothing matches a filter, Keys and History offer the search for keys that contain its text. While
// the node has no trace of any lock, the dashboard offers a curl line and a "holdfast run" line to try.
package ui
