package ui

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
)

// rowSecret keys the row IDs of viewers who may not see fencing tokens and tickets. A fencing token
// follows the clock, so a plain hash of it, or of the exact time of its grant, could be reversed.
var rowSecret = []byte(rand.Text())

// rowID returns the data-id by which a live update recognizes a row. parts must stay the same for
// as long as the row exists. An operator's IDs use no secret, so that all nodes behind a load
// balancer agree on them.
func rowID(isOperator bool, parts ...any) string {
	secret := rowSecret
	if isOperator {
		secret = nil
	}
	mac := hmac.New(sha256.New, secret)
	fmt.Fprintf(mac, "%#v", parts)
	return hex.EncodeToString(mac.Sum(nil)[:8])
}
