package native

// closeReason is why a connection closes. The zero value means that it stays open.
type closeReason uint32

const (
	stillOpen          closeReason = iota
	endOfInput                     // the client closed its side
	readFailed                     // reset, or found dead by keepalive
	writeFailed                    // a write to the client failed
	helloTimedOut                  // no hello within HelloTimeout
	frameTimedOut                  // a partial frame was not completed within FrameTimeout
	protocolViolation              // a malformed frame, or one that is not allowed at this point
	unauthenticated                // wrong auth token
	tokenRevoked                   // the auth token was revoked
	wrongProtocol                  // HTTP, or TLS on a plain port
	handshakeFailed                // the TLS handshake failed
	outputFull                     // the client does not read its replies
	nodeBuffersFull                // the node's limit on the buffers of all clients is reached
	tooManyConnections             // too many connections
	serverShutdown                 // graceful shutdown
	serverKilled                   // immediate shutdown
	relayEnded                     // the client or the active node ended a relayed connection
	numCloseReasons
)

// closePolicies gives each reason its text for logs and says how to close the connection. With
// flush, finished replies are still written. With linger, the client does not expect the close, so
// lingeringClose avoids a reset that could destroy the last reply in transit.
var closePolicies = [numCloseReasons]struct {
	name          string
	flush, linger bool
}{
	stillOpen:          {"goes on", false, false},
	endOfInput:         {"closed by the client", true, false},
	readFailed:         {"reset or dead", false, false},
	writeFailed:        {"write failed", false, false},
	helloTimedOut:      {"no hello in time", true, false},
	frameTimedOut:      {"frame not finished in time", true, false},
	protocolViolation:  {"protocol misuse", true, true},
	unauthenticated:    {"not authenticated", true, true},
	tokenRevoked:       {"auth token revoked", true, true},
	wrongProtocol:      {"another protocol", true, true},
	handshakeFailed:    {"TLS handshake failed", false, false},
	outputFull:         {"responses not read", false, false},
	nodeBuffersFull:    {"the node's buffers are full", false, false},
	tooManyConnections: {"too many connections", true, true},
	serverShutdown:     {"node is stopping", true, true},
	relayEnded:         {"relay ended", false, false},
	serverKilled:       {"server aborted", false, false},
}

func (r closeReason) String() string { return closePolicies[r].name }
