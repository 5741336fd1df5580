// Package link carries the messages of package replica between the nodes of a cluster, over one
// WebSocket per pair of nodes. It authenticates peers. Of their messages it reads only the nonces
// and echoes of heartbeats.
//
// # Connections
//
// Every node dials each peer to which it has no link, and accepts the peers' dials, so a pair may
// briefly have two links. The machine learns of both and closes one. It also learns of failed
// dials, and whether the connection was refused at a verified address, which means that the peer's
// process is gone.
//
// # The handshake
//
// Nodes authenticate each other with the cluster secret, which is never sent. Integers are
// big-endian, a name is a length byte followed by that many bytes, and base64 is the unpadded URL
// variant.
//
//  1. dialer:   GET /internal/v1/replica, a WebSocket upgrade, with the header
//     Holdfast-Peer: base64 of
//     version u8 = 1 | time i64, Unix milliseconds | nonce, 32 bytes |
//     dialer's name | name of the intended peer | mac, 32 bytes
//     mac = HMAC-SHA256(secret, "holdfast peer 1 request\n" | all bytes before the mac)
//  2. acceptor: 401 if the mac is wrong; 403 if the clocks are hours apart or this is
//     not the intended peer; both with one line of text. Otherwise 101 with
//     Holdfast-Peer: base64 of
//     version u8 = 1 | nonce, 32 bytes | acceptor's name
//  3. dialer:   a binary message,
//     HMAC-SHA256(secret, "holdfast peer 1 dialler\n" | bytes of 1 | bytes of 2)
//  4. acceptor: a binary message,
//     HMAC-SHA256(secret, "holdfast peer 1 acceptor\n" | bytes of 1 | bytes of 2)
//
// The link is up for the acceptor after step 3, and for the dialer after step 4.
//
// The first MAC rejects anyone without the secret before resources are allocated. It can be
// replayed while its timestamp is accepted, which is for hours because clocks may differ by one.
// Steps 3 and 4, the "second proofs", therefore each cover the other side's fresh nonce. A replay
// gets only an upgraded connection that lasts until the handshake times out. There are at most
// maxPendingHandshakes of those per peer name, and the oldest is evicted first; a real peer needs
// its slot for just two round trips. The distinct labels prevent a node's proof from being
// reflected back to it.
//
// A node authenticates with its first secret and accepts all of its secrets. To rotate the secret,
// apply each step to all nodes in turn: [old] → [old, new] → [new, old] → [new].
//
// A link is retired when this node no longer accepts the secret that the peer proved. The dialer
// then dials as if there were no link, and the machines on both sides replace the old link with the
// new one, by their usual rule for two links to one peer. That needs nothing from the peer but the
// handshake, so it works with every version. If the link is not replaced in time, the machine
// decides whether to close it (replica.RetiredLinks).
//
// A connection from this node itself, or from another with its name, is accepted. The machine tells
// the two cases apart by the incarnation.
//
// # Verifying an address
//
// A node that has accepted a link does not know yet that its own address for that peer works. So it asks
// whether the process there has the link. It does the same before it forwards requests to an address
// that DNS does not vouch for. The question is GET /internal/v1/replica with the header
// Holdfast-Link, base64 of the first half of SHA-256(bytes of 1 | bytes of 2). That process responds
// 204 with the second half in the same header. Any other responds 401. For as long as a link lasts,
// both ends also check that the address does not begin to refuse connections.
//
// # Messages
//
// Two lanes share the connection: control and bulk. Each is a byte stream of messages, prefixed
// with a u32 length. A WebSocket message carries a fragment of one lane, at most 64 KiB, after a
// byte that names the lane: 1 for control, 2 for bulk. Pending control data is sent before the next
// bulk fragment, so a heartbeat waits for at most one fragment and the kernel's send buffer.
// TCP_NOTSENT_LOWAT keeps the latter small on systems that support it.
//
// # Flow control
//
// TCP alone would fill the queue of a router or a proxy, in which heartbeats then wait for seconds. So
// a window limits the bulk data in flight. The echo of a heartbeat shows that all bytes before it have
// arrived. That needs nothing from the kernel, holds across proxies, and works with every version.
// While data flows, the link asks its owner for a few more heartbeats per window (replica.Probe).
//
// The target for a heartbeat's round trip is that of the empty path, plus a quarter of Config.Timeout.
// If F bytes were in flight, and the echo behind them came after the time R, the window becomes
// F × target / R. That is what the path delivers within the target, so a fast, long link stays full.
// An idle link returns to minWindowBytes.
//
// A transfer on another connection gets a second window from the same heartbeats: see
// Transport.Throttle.
//
// # Limits
//
//   - Unsent control data is limited to maxQueuedControlBytes. Beyond that the link is closed,
//     since a peer so far behind would miss heartbeats anyway.
//   - Unsent bulk data is limited to the result of one pull, because the next pull waits until it
//     is written. A slow peer only falls behind in the owner's log, and the owner ends its stream
//     when its events are evicted.
//   - A write or a step of the handshake that takes longer than Config.Timeout closes the connection.
//   - Each peer name may have maxLinksPerPeer links, beyond which the newest is refused, and
//     maxPendingHandshakes handshakes, beyond which the oldest is evicted.
//   - A message is limited to maxControlBytes or maxBulkBytes, and a fragment to maxFragmentBytes.
//     A longer one closes the link before memory is allocated for it.
//
// An idle link has no read deadline. Detecting silence is left to the machine, which knows whether
// this process was paused.
//
// Lock order: the owner's mutex, then either Transport.mu or outbox.mu, never both. Neither is held
// during I/O or a call to the owner.
package link
