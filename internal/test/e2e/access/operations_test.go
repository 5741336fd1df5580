package access

import (
	"slices"

	"holdfast/internal/locks"
	"holdfast/wire"
)

// rule is what an operation demands of an auth token.
type rule struct {
	scope string // "lock", "read", "operate", anyScope or public
	keys  keyRule
	owner ownerRule
}

const (
	anyScope = "any"  // any valid token
	public   = "none" // no token
)

type keyRule int

const (
	anyKeys keyRule = iota // prefixes do not matter, or only filter the response
	thisKey                // a prefix must cover the key
	allKeys                // the token must have no prefixes
)

type ownerRule int

const (
	anyOwner    ownerRule = iota
	ticketOwner           // only the identity that used the ticket, and no operator
	grantOwner            // with HOLDFAST_OWNER_ONLY, only the acquiring identity or an operator
)

var (
	open       = rule{scope: public}
	signedIn   = rule{scope: anyScope}
	lockKey    = rule{"lock", thisKey, anyOwner}
	useTicket  = rule{"lock", thisKey, ticketOwner}
	useGrant   = rule{"lock", thisKey, grantOwner}
	listOwn    = rule{anyScope, thisKey, anyOwner}
	readAny    = rule{"read", anyKeys, anyOwner}
	readKey    = rule{"read", thisKey, anyOwner}
	readAll    = rule{"read", allKeys, anyOwner}
	operateKey = rule{"operate", thisKey, anyOwner}
	operateAll = rule{"operate", allKeys, anyOwner}
)

// operation is one row of the table. Its texts may have the placeholders of fixture.fill.
type operation struct {
	request string
	rule
	success string   // part of the response to an allowed request
	changes bool     // an allowed request changes the fixture's state
	op      locks.Op // the table's operation that decides it, if any
}

const changes, keeps = true, false

// nativeOperations has requests of the form "OP KEY FLAG".
var nativeOperations = []operation{
	{"A $FREE try", lockKey, "status A", changes, locks.OpAcquire},
	{"A $HELD retry", useTicket, "status A", changes, locks.OpAcquire},
	{"R $HELD", useGrant, "status R", changes, locks.OpRelease},
	{"R $HELD conditional", lockKey, "status N", keeps, locks.OpRelease}, // reaches only the grants of its own connection
	{"E $HELD", useGrant, "status E", changes, locks.OpExtend},
	{"E $HELD final", useGrant, "status E", changes, locks.OpExtend},
	{"D $POOL on", operateKey, "status D", changes, locks.OpDisable},
	{"U $POOL off", operateKey, "status T", keeps, locks.OpEnable},
	{"C", signedIn, "status N", keeps, locks.OpCancel}, // reaches only the requests of its own connection
	{"P", signedIn, "status P", keeps, 0},
	{"Q $HELD", readKey, "status Q", keeps, 0},
	{"Q $HELD follow", readKey, "status Q", keeps, 0},
	{"Q $HELD own", listOwn, "status Q", keeps, 0},
}

// nativeFlags adjusts a frame for the last word of a native request.
var nativeFlags = map[string]func(*wire.Request, *fixture){
	"on":          func(r *wire.Request, _ *fixture) { r.Resource, r.Value = []byte("on"), []byte("r") },
	"off":         func(r *wire.Request, _ *fixture) { r.Resource, r.Token = []byte("off"), 0 },
	"try":         func(r *wire.Request, _ *fixture) { r.Flags = wire.FlagTry },
	"retry":       func(r *wire.Request, f *fixture) { r.Flags, r.Ticket = wire.FlagRetry, f.heldTicket },
	"conditional": func(r *wire.Request, _ *fixture) { r.Options = wire.OptionConditional },
	"final":       func(r *wire.Request, _ *fixture) { r.Options = wire.OptionFinal },
	"follow":      func(r *wire.Request, _ *fixture) { r.Flags = wire.FlagFollow },
	"own":         func(r *wire.Request, _ *fixture) { r.Flags = wire.FlagOwn },
}

// socketOperations has requests of the form "OP FIELDS".
var socketOperations = []operation{
	{`acquire ,"lease":30,"key":"$FREE","try":true`, lockKey, `"status":"granted"`, changes, locks.OpAcquire},
	{`acquire ,"lease":30,"key":"$HELD","ticket":"$GRANTTICKET"`, useTicket, `"status":"granted"`, changes, locks.OpAcquire},
	{`acquire ,"lease":30,"key":"$HELD","ticket":"$GRANTTICKET","owner":"alice"`, useTicket, `"status":"granted"`, changes, locks.OpAcquire},
	{`release ,"key":"$HELD","token":$TOKEN`, useGrant, `"status":"released"`, changes, locks.OpRelease},
	{`extend ,"key":"$HELD","token":$TOKEN,"lease":300`, useGrant, `"status":"extended"`, changes, locks.OpExtend},
	{`disable ,"key":"$POOL","resource":"on","reason":"r"`, operateKey, `"status":"disabled"`, changes, locks.OpDisable},
	{`enable ,"key":"$POOL","resource":"off"`, operateKey, `"status":"enabled"`, changes, locks.OpEnable},
	{`cancel ,"target":$WAITID`, signedIn, "is waiting on this connection", keeps, locks.OpCancel},
	{`holders ,"key":"$HELD"`, readKey, `"value":"$VALUE"`, keeps, 0},
	{`holders ,"key":"$HELD","own":true`, listOwn, `"status":"holders"`, keeps, 0},
	{`ping`, signedIn, `"id":1,"status":"pong"`, keeps, 0},
	{`watch ,"prefix":"$HELD"`, readAny, `"id":2,"status":"pong"`, keeps, 0},
	{`unwatch`, signedIn, `"id":2,"status":"pong"`, keeps, 0},
}

// apiOperations and dashboardOperations have requests of the form "METHOD TARGET [FORM]". Each GET is
// also sent as a HEAD.
var apiOperations = []operation{
	{"GET /livez", open, "200 ", keeps, 0},
	{"GET /readyz", open, "200 ", keeps, 0},
	{"GET /healthz", open, "200 ", keeps, 0},
	{"GET /active", open, `"role"`, keeps, 0},
	{"GET /standby", open, `"role"`, keeps, 0},
	{"GET /v1/version", open, "200 ", keeps, 0},
	{"GET /v1/openapi.json", open, "200 ", keeps, 0},
	{"GET /problems/not-allowed", open, "200 ", keeps, 0},
	{"GET /v1/native", open, "426 ", keeps, 0}, // the hello authenticates: see nativeOperations
	{"GET /v1/ws", signedIn, "426 ", keeps, 0}, // see socketOperations
	{"GET /v1/discovery", signedIn, "200 ", keeps, 0},

	{"GET /metrics", readAny, "200 ", keeps, 0},
	{"GET /v1/node", readAny, "200 ", keeps, 0},
	{"GET /v1/cluster", readAny, "200 ", keeps, 0},
	{"GET /v1/holders?key=$HELD", readKey, `"value":"$VALUE"`, keeps, 0},
	{"GET /v1/holders?key=$HELD&own=1", listOwn, "200 ", keeps, 0},
	{"GET /v1/lock?key=$HELD", readKey, `"value":"$VALUE"`, keeps, 0},
	{"GET /v1/lock?key=$HELD&local=1", readKey, "200 ", keeps, 0},
	{"GET /v1/locks?prefix=$HELD", readAny, "200 ", keeps, 0},
	{"GET /v1/locks?prefix=$HELD&local=1", readAny, "200 ", keeps, 0},
	{"GET /v1/history?prefix=$HELD", readAny, "200 ", keeps, 0},
	{"GET /v1/history?key=$HELD", readKey, "200 ", keeps, 0},
	{"GET /v1/hot-keys?prefix=$HELD", readAny, "200 ", keeps, 0},
	{"GET /v1/owner?name=$OWNER", readAny, "200 ", keeps, 0},
	{"GET /v1/similar-owners?name=$OWNER", readAny, "200 ", keeps, 0},
	{"GET /v1/deadlocks", readAny, "200 ", keeps, 0},

	{"POST /v1/acquire?lease=30&key=$FREE&try=1", lockKey, `"status":"granted"`, changes, locks.OpAcquire},
	{"POST /v1/acquire?lease=30&key=$HELD&ticket=$GRANTTICKET", useTicket, `"status":"granted"`, changes, locks.OpAcquire},
	{"POST /v1/acquire?lease=30&key=$HELD&ticket=$WAITTICKET&poll=0", useTicket, "202 ", keeps, locks.OpAcquire},
	{"POST /v1/release?key=$HELD&token=$TOKEN", useGrant, `"status":"released"`, changes, locks.OpRelease},
	{"POST /v1/release?key=$HELD&ticket=$GRANTTICKET", useTicket, `"status":"released"`, changes, locks.OpCancelTicket},
	{"POST /v1/release?key=$HELD&ticket=$WAITTICKET", useTicket, `"status":"cancelled"`, changes, locks.OpCancelTicket},
	{"POST /v1/extend?key=$HELD&token=$TOKEN&lease=300", useGrant, `"status":"extended"`, changes, locks.OpExtend},
	{"POST /v1/cancel?key=$HELD&ticket=$WAITTICKET", useTicket, `"status":"cancelled"`, changes, locks.OpCancelTicket},
	{"POST /v1/cancel?key=$HELD&ticket=$GRANTTICKET", useTicket, "this ticket holds", keeps, locks.OpCancelTicket},

	{"POST /v1/admin/force-release?key=$HELD&token=$TOKEN&reason=r", operateKey, `"status":"released"`, changes, locks.OpForce},
	{"POST /v1/admin/remove-waiter?key=$HELD&ticket=$WAITTICKET&reason=r", operateKey, `"status":"removed"`, changes, locks.OpRemoveWaiter},
	{`POST /v1/pool/add?key=$POOL&resources=["new"]`, operateKey, `"durable":true`, changes, locks.OpAddResources},
	{`POST /v1/pool/remove?key=$POOL&resources=["on"]`, operateKey, `"status":"removed"`, changes, locks.OpRemoveResources},
	{"POST /v1/disable?key=$POOL&resource=on&reason=r", operateKey, `"status":"disabled"`, changes, locks.OpDisable},
	{"POST /v1/enable?key=$POOL&resource=off", operateKey, `"status":"enabled"`, changes, locks.OpEnable},
	// These two would change the cluster under the other rows, so they reach the node and fail there.
	{"POST /v1/admin/handoff?to=n9", operateAll, `"n9" is not another node`, keeps, 0},
	{"POST /v1/admin/remove-member?name=n9", operateAll, "not-removable", keeps, 0},
}

var dashboardOperations = []operation{
	{"GET /static/missing.css", open, "404 ", keeps, 0},
	{"GET /ui/login", open, "200 ", keeps, 0},
	{"POST /ui/logout", open, "303 /ui/login", keeps, 0},

	{"GET /", readAny, "200 ", keeps, 0},
	{"GET /ui", readAny, "303 /", keeps, 0},
	{"GET /ui/locks?prefix=$HELD", readAny, "200 ", keeps, 0},
	{"GET /ui/lock?key=$HELD", readKey, "200 ", keeps, 0},
	{"GET /ui/owner?name=$OWNER", readAny, "200 ", keeps, 0},
	{"GET /ui/history?prefix=$HELD", readAny, "200 ", keeps, 0},
	{"GET /ui/history?key=$HELD", readKey, "200 ", keeps, 0},
	{"GET /ui/deadlocks", readAny, "200 ", keeps, 0},
	{"GET /ui/events?prefix=$HELD", readAny, "200 ", keeps, 0},
	{"GET /ui/clients", readAll, "200 ", keeps, 0},
	{"GET /ui/node", readAll, "200 ", keeps, 0},
	{"GET /ui/help", readAny, "200 ", keeps, 0},
	{"POST /ui/theme theme=dark", readAny, "303 /", keeps, 0},

	{"GET /ui/force?key=$HELD&token=$TOKEN", operateKey, "$OWNER", keeps, 0},
	{"GET /ui/remove?key=$HELD&ticket=$WAITTICKET", operateKey, "$OWNER", keeps, 0},
	{"GET /ui/resource?key=$POOL&resource=on", operateKey, "Disable resource", keeps, locks.OpDisable},
	{"POST /ui/resource key=$POOL&resource=on&reason=r", operateKey, "303 /ui/lock", changes, locks.OpDisable},
	{"POST /ui/force key=$HELD&typed=$HELD&token=$TOKEN&reason=r", operateKey, "done=forced", changes, locks.OpForce},
	{"POST /ui/remove key=$HELD&ticket=$WAITTICKET&reason=r", operateKey, "done=removed", changes, locks.OpRemoveWaiter},
}

var httpOperations = slices.Concat(apiOperations, dashboardOperations)

// signInOperation takes its auth token from the form.
var signInOperation = operation{"POST /ui/login", readAny, "303 /", keeps, 0}

// The proxy sees only the grants of its own identity, whatever HOLDFAST_OWNER_ONLY says, and changes
// only those.
var redisChange = useTicket

const redisScript = `return(redis.call('del',KEYS[1]))`

// redisOperations has commands whose arguments are separated by spaces.
var redisOperations = []operation{
	{"set $RFREE v nx px 300000", lockKey, "+OK", changes, locks.OpAcquire},
	{"set $RHELD $VALUE xx px 300000", redisChange, "+OK", changes, locks.OpExtend},
	{"setnx $RFREE v", lockKey, ":1", changes, locks.OpAcquire},
	{"mset $RFREE v", lockKey, "+OK", changes, locks.OpAcquire},
	{"msetnx $RFREE v", lockKey, ":1", changes, locks.OpAcquire},
	{"get $RFREE", listOwn, "$-1", keeps, 0},
	{"mget $RFREE", listOwn, "*1", keeps, 0},
	{"getrange $RFREE 0 1", listOwn, "$0", keeps, 0},
	{"exists $RHELD", listOwn, ":1", keeps, 0},
	{"pttl $RFREE", listOwn, ":-2", keeps, 0},
	{"ttl $RFREE", listOwn, ":-2", keeps, 0},
	{"del $RHELD", redisChange, ":1", changes, locks.OpRelease},
	{"unlink $RHELD", redisChange, ":1", changes, locks.OpRelease},
	{"delex $RHELD", redisChange, ":1", changes, locks.OpRelease},
	{"delifeq $RHELD $VALUE", redisChange, ":1", changes, locks.OpRelease},
	{"expire $RHELD 300", redisChange, ":1", changes, locks.OpExtend},
	{"pexpire $RHELD 300000", redisChange, ":1", changes, locks.OpExtend},
	{"expireat $RHELD $SOON", redisChange, ":1", changes, locks.OpExtend},
	{"pexpireat $RHELD $SOON000", redisChange, ":1", changes, locks.OpExtend},
	{"eval " + redisScript + " 1 $RHELD", redisChange, ":1", changes, locks.OpRelease},
	{"evalsha $SHA 1 $RHELD", redisChange, ":1", changes, locks.OpRelease},
}

// nodeOperations are the operations of the lock table that no client can request.
var nodeOperations = []locks.Op{locks.OpAttach, locks.OpDetach, locks.OpTicketSent, locks.OpUndelivered}
