package main

import "time"

// What the tests expect of the program. The values are repeated here, so that a change shows.

const (
	exitOK            = 0
	exitProblemFound  = 1
	exitNoActive      = 69
	exitNotAcquired   = 75
	exitLost          = 76
	exitMaxHold       = 124
	exitFailure       = 125
	exitNotExecutable = 126
	exitNotFound      = 127
	exitSignalBase    = 128
)

const (
	envAddr      = "HOLDFAST_ADDR"
	envAddrs     = "HOLDFAST_ADDRS"
	envHTTPAddrs = "HOLDFAST_HTTP_ADDRS"
	envAuthToken = "HOLDFAST_AUTH_TOKEN"
)

var serverSecretVars = []string{"HOLDFAST_TOKENS_FILE", "HOLDFAST_CLUSTER_SECRET", "HOLDFAST_CLUSTER_SECRET_FILE"}

const (
	adviceAuth      = "Name the auth token's file with --auth-token-file or HOLDFAST_AUTH_TOKEN_FILE, or set HOLDFAST_AUTH_TOKEN."
	adviceScope     = "This needs an auth token with that scope and key prefix: 'holdfast token' creates one."
	adviceForward   = "add its URL, or set HOLDFAST_HTTP_STANDBY=forward on the nodes"
	adviceNoTLS     = "That port does not use TLS: use http:// and no --tls flags. An auth token is then sent in clear text."
	adviceUnknownCA = "Pass the CA certificate with --tls-ca or HOLDFAST_TLS_CA."
)

const (
	maxPageSize      = 1000            // of a listing
	waitMessageDelay = 3 * time.Second // until a waiting command prints the cause
)

// stopVerdict is the JSON output of member can-stop.
type stopVerdict struct {
	Name    string `json:"name"`
	CanStop bool   `json:"can_stop"`
	Reason  string `json:"reason"`
}
