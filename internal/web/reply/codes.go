package reply

import "net/http"

// Problem codes: the machine-readable "code" member of an error response.
const (
	BadRequest       = "bad-request"
	Unauthenticated  = "unauthenticated"
	NotAllowed       = "not-allowed"
	ForeignOrigin    = "foreign-origin"
	NotFound         = "not-found"
	MethodNotAllowed = "method-not-allowed"
	UpgradeRequired  = "upgrade-required"
	TooLarge         = "too-large"
	UnsupportedType  = "unsupported-type"
	UnknownHost      = "unknown-host"
	Limit            = "limit"
	Unavailable      = "unavailable"
	NoActive         = "no-active"
	NotSynced        = "not-synced"
	InProgress       = "in-progress"
	NotRemovable     = "not-removable"
	Internal         = "internal"
	NotGranted       = "not-granted"
	ModeMismatch     = "mode-mismatch"
	UpgradeNeeded    = "upgrade-needed"
	NotHolder        = "not-holder"
	NoSuchTicket     = "no-such-ticket"
	AlreadyGranted   = "already-granted"
	HolderChanged    = "holder-changed"
	NoSuchResource   = "no-such-resource"
	NotAPool         = "not-a-pool"
	IsAPool          = "is-a-pool"
)

// Kind holds a problem code's HTTP status and the text of its page under /problems/.
type Kind struct {
	Status                 int
	Title, Meaning, Advice string
}

// Kinds describes every problem code. Callers must not modify it.
var Kinds = map[string]Kind{
	BadRequest: {http.StatusBadRequest, "Bad request",
		"The input cannot be parsed, or a value is out of range. Nothing was changed.",
		"The detail names the field and its valid values. Send each field once, as JSON, a form or a query parameter."},
	Unauthenticated: {http.StatusUnauthorized, "Not authenticated",
		"This node requires an auth token, and the request has no valid one.",
		"Send “Authorization: Bearer TOKEN” or “X-Holdfast-Auth: TOKEN”. Many clients drop the first on a redirect to another port; the second survives."},
	NotAllowed: {http.StatusForbidden, "Not allowed",
		"The auth token lacks the scope or key prefix for this request, or the ticket or lock belongs to another identity.",
		"Use the identity that acquired it, or a token with the scope that the detail names."},
	ForeignOrigin: {http.StatusForbidden, "Foreign origin",
		"A browser sent this request from a page of another origin (scheme, host and port). CSRF protection refused it.",
		"If the page is yours, add its origin to HOLDFAST_TRUSTED_ORIGINS. Behind a proxy that terminates TLS, add the public origin there or the proxy to HOLDFAST_TRUSTED_PROXIES."},
	NotFound: {http.StatusNotFound, "Not found",
		"This path does not exist.",
		"/v1/openapi.json lists the paths. A key is always a field, never part of a path."},
	MethodNotAllowed: {http.StatusMethodNotAllowed, "Method not allowed",
		"This path does not support this method.",
		"The Allow header lists its methods. Every change is a POST."},
	UpgradeRequired: {http.StatusUpgradeRequired, "Upgrade required",
		"This path needs a WebSocket handshake of version 13.",
		"Connect with a WebSocket client. A proxy must pass on the Connection and Upgrade headers."},
	TooLarge: {http.StatusRequestEntityTooLarge, "Body too large",
		"A request body is limited to 65,536 bytes, or 1 MiB for a list of resources.",
		"No valid request comes near that size."},
	UnsupportedType: {http.StatusUnsupportedMediaType, "Unsupported media type",
		"The format, character set or compression of the body is not supported.",
		"Send uncompressed application/json, application/x-www-form-urlencoded or multipart/form-data in UTF-8, or query parameters."},
	UnknownHost: {http.StatusMisdirectedRequest, "Unknown host",
		"The Host header does not name this node. While auth is off, such requests are refused to prevent DNS rebinding.",
		"Use an IP address, localhost or an advertised name, or add the name to HOLDFAST_ALLOWED_HOSTS (* allows any)."},
	Limit: {http.StatusTooManyRequests, "Limit reached",
		"The node has reached a limit on keys, key bytes, waiters, holders or requests. Held locks are not affected.",
		"Retry later, or raise the setting that the detail names."},
	Unavailable: {http.StatusServiceUnavailable, "Unavailable",
		"This node cannot serve the request now, usually because it is stopping or is not in the requested role.",
		"Retry after Retry-After seconds, or at another node. An acquire with a ticket is safe to retry."},
	NoActive: {http.StatusServiceUnavailable, "No active node",
		"Only the active node serves this request, and this node knows none that clients can reach. A failover is probably in progress.",
		"Retry after Retry-After seconds. An acquire with a ticket keeps its queue position. If this persists, check /v1/cluster on each node."},
	NotSynced: {http.StatusConflict, "Not in sync",
		"A switchover needs a standby that is in sync with the active node.",
		"Check /v1/cluster and retry when the standby is in sync."},
	NotRemovable: {http.StatusConflict, "Member cannot be removed",
		"The node is still running, fewer than three voters would remain, or the cluster is not in Raft mode.",
		"Stop the node first, and add another if only three voters are left."},
	UpgradeNeeded: {http.StatusConflict, "Cluster upgrade needed",
		"The request needs a cluster version that not every node supports yet. Nothing was changed.",
		"Upgrade or start the nodes that the detail names, and remove HOLDFAST_MAX_CLUSTER_VERSION from their settings."},
	InProgress: {http.StatusConflict, "In progress",
		"A switchover is already in progress, or the node has briefly paused for another reason.",
		"Check /v1/cluster before you retry."},
	Internal: {http.StatusInternalServerError, "Internal error",
		"This is a bug in Holdfast.",
		"The node's log has the details. Please report them."},
	NotGranted: {http.StatusConflict, "Not granted",
		"The lock was not granted. The reason is “held” (with try), “timeout”, or “cancelled” (also when a later request used the same ticket).",
		"You do not hold the lock. Retry if you still want it."},
	ModeMismatch: {http.StatusConflict, "Mode mismatch",
		"All holders and waiters of a key must use the same number of slots.",
		"Request the slots that the response names, or use another key."},
	NotHolder: {http.StatusConflict, "Not the holder",
		"This token does not hold this key: its lease expired, it was released, or it never held it.",
		"Stop using what the lock protects; another client may hold it now. Acquire it again if you need it."},
	NoSuchTicket: {http.StatusNotFound, "No such ticket",
		"No acquire with this ticket waits for this key or holds it.",
		"There is nothing to cancel."},
	AlreadyGranted: {http.StatusConflict, "Already granted",
		"The acquire cannot be cancelled because it was granted, with the token in the response.",
		"Release the key with that token if you do not want it."},
	HolderChanged: {http.StatusConflict, "Holder changed",
		"The token to force-release no longer holds the key.",
		"Inspect the key again before you decide."},
	NoSuchResource: {http.StatusNotFound, "No such resource",
		"The name or pattern matches no resource in the pool's list. Nothing was changed. A wait also ends like this if all its matches are removed.",
		"The detail has some of the names, and /v1/lock has all."},
	NotAPool: {http.StatusConflict, "Not a pool",
		"The key has no resources, or is in use as a lock. Nothing was changed.",
		"Check the key. /v1/pool/add makes a pool of a key that nobody holds or waits for."},
	IsAPool: {http.StatusConflict, "The key is a pool",
		"An acquire of a pool must say which resource it wants.",
		"Send resource with a name, a prefix followed by *, or * alone."},
}
