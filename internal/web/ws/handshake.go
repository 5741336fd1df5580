package ws

import (
	"encoding/base64"
	"net/http"
	"slices"
	"strings"

	"holdfast/internal/web/reply"
)

// CheckHandshake performs the same checks as websocket.Accept, but returns a failure as an API
// error response. A client that offers subprotocols must offer protocol.
func CheckHandshake(r *http.Request, protocol string) *reply.Response {
	offered := headerTokens(r.Header, "Sec-WebSocket-Protocol")
	key, err := base64.StdEncoding.DecodeString(strings.TrimSpace(r.Header.Get("Sec-WebSocket-Key")))
	switch {
	case r.Method != http.MethodGet || !r.ProtoAtLeast(1, 1) || !slices.Contains(headerTokens(r.Header, "Connection"), "upgrade") ||
		!slices.Contains(headerTokens(r.Header, "Upgrade"), "websocket"):
		return upgradeRequired("this path is a WebSocket: connect with a WebSocket client")
	case r.Header.Get("Sec-WebSocket-Version") != "13":
		return upgradeRequired("the WebSocket version is not 13").With("Sec-WebSocket-Version", "13")
	case len(r.Header.Values("Sec-WebSocket-Key")) != 1 || err != nil || len(key) != 16:
		return reply.Fail(reply.BadRequest, "the header Sec-WebSocket-Key is not 16 bytes in base64")
	case len(offered) > 0 && !slices.Contains(offered, protocol):
		return reply.Fail(reply.BadRequest, "none of the subprotocols offered is "+protocol)
	}
	return nil
}

func upgradeRequired(detail string) *reply.Response {
	return reply.Fail(reply.UpgradeRequired, detail).With("Upgrade", "websocket").With("Connection", "Upgrade")
}

// headerTokens returns the elements of a comma-separated header, in lower case.
func headerTokens(h http.Header, name string) (all []string) {
	for element := range strings.SplitSeq(strings.Join(h.Values(name), ","), ",") {
		element = strings.ToLower(strings.TrimSpace(element))
		if element != "" {
			all = append(all, element)
		}
	}
	return all
}
