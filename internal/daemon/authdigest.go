package daemon

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"holdfast/internal/auth"
	"holdfast/internal/node"
)

// publishAuthDigests tells the node which clients it now admits, so that it can compare that with its
// peers. Call it after any change of the auth tokens, the TLS files or the cluster secrets.
func (d *Daemon) publishAuthDigests() {
	d.authDigestMu.Lock()
	defer d.authDigestMu.Unlock()
	d.node.SetAuthDigests(authDigests(d.accessRules(), d.clusterSecrets()))
}

// accessRules lists everything that decides who may connect, and with which rights. The order and
// repetitions do not matter. Nodes of different releases compare these lines, so they must not change.
// The allowed hosts are left out, because each node may list its own names.
func (d *Daemon) accessRules() (rules []string) {
	rules = append(rules, fmt.Sprint("max lease ", d.cfg.MaxLease.Duration().Milliseconds()))
	if d.auth == nil {
		rules = append(rules, "no auth")
	} else {
		for _, t := range d.auth.Tokens() {
			prefixes := slices.Compact(slices.Sorted(slices.Values(t.Prefixes)))
			rules = append(rules, fmt.Sprintf("token %x %x %d %x", t.Name, t.Hash, uint8(t.Scope), prefixes))
			if d.cfg.OwnerOnly == "true" && t.Name != auth.SharedTokenName { // it has no effect on other clients
				rules = append(rules, "owner only")
			}
		}
	}
	for _, origin := range d.cfg.WebConfig().TrustedOrigins {
		rules = append(rules, "origin "+strings.ToLower(origin))
	}
	if d.cfg.TLSEnabled() {
		rules = append(rules, "tls")
		for _, ca := range d.certs.ClientCAs() {
			rules = append(rules, fmt.Sprintf("client ca %x", sha256.Sum256(ca.Raw)))
		}
	}
	return rules
}

// authDigests returns a digest of the rules for each cluster secret, so that nodes can compare them at
// every step of a secret's rotation. Without the secret, a digest does not help to guess an auth token.
func authDigests(rules, secrets []string) (digests []node.AuthDigest) {
	text := strings.Join(slices.Compact(slices.Sorted(slices.Values(rules))), "\n")
	for _, secret := range secrets {
		digests = append(digests, node.AuthDigest{
			KeyID: shortMAC(secret, "holdfast auth digest 1 key\n"),
			Sum:   shortMAC(secret, "holdfast auth digest 1 rules\n"+text),
		})
	}
	return digests
}

func shortMAC(secret, text string) uint64 {
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(text))
	return binary.BigEndian.Uint64(mac.Sum(nil))
}
