package locks

import "math"

// Upper limits on what a snapshot takes in the encoding of package codec, besides keys and origins.
const (
	storedHeadBytes      = 64 // the events that every snapshot begins with
	storedKeyBytes       = 8
	storedClaimBytes     = 64
	storedSentAgainBytes = 24
	storedTombstoneBytes = 20
	storedRetiredBytes   = 8

	// keyRepeatDivisor allows for a key that is encoded twice, at the start of a group of events.
	keyRepeatDivisor = 32
)

// tombstoneShareDivisor limits the tombstones to that fraction of the disk limit. They pile up while
// a peer is down, and must not keep out new keys.
const tombstoneShareDivisor = 4

// NoDiskLimit is the disk limit of a new table.
const NoDiskLimit = math.MaxInt64

// SetDiskLimit sets the value of StoredBytes from which requests for new keys, holders, waiters and
// resources are refused. Like the limits in Config, it does not apply to events.
func (t *Table) SetDiskLimit(bytes int64) { t.diskLimit = bytes }

// StoredBytes estimates the size of a snapshot on disk. It errs on the high side.
func (t *Table) StoredBytes() int64 { return t.storedLockBytes() + t.tombstoneBytes() }

// IsAtDiskLimit reports whether the disk limit leaves no room for a new key.
func (t *Table) IsAtDiskLimit() bool { return t.exceedsDiskLimit(0) }

// exceedsDiskLimit does not count the tombstones that the next release will drop.
func (t *Table) exceedsDiskLimit(growth int64) bool {
	return t.storedLockBytes()+min(t.tombstoneBytes(), t.diskLimit/tombstoneShareDivisor)+growth >= t.diskLimit
}

func (t *Table) storedLockBytes() int64 {
	keys := int64(t.entries.count)*storedKeyBytes + t.keyBytes + t.keyBytes/keyRepeatDivisor
	claims := int64(t.claims.count)*storedClaimBytes + t.claimOriginBytes + t.weightBytes + int64(len(t.sentAgain))*storedSentAgainBytes
	return storedHeadBytes + keys + claims + t.resourceBytes + int64(len(t.retired))*storedRetiredBytes
}

func (t *Table) tombstoneBytes() int64 { return int64(t.tombstones.size()) * storedTombstoneBytes }

// maxTombstonesOnDisk returns how many tombstones fit in their share of the disk limit.
func (t *Table) maxTombstonesOnDisk() int64 {
	return t.diskLimit / tombstoneShareDivisor / storedTombstoneBytes
}

// storedBytes returns the size of an origin's strings, which a snapshot may repeat for every claim.
func (o *Origin) storedBytes() int64 {
	return int64(len(o.Owner) + len(o.Remote) + len(o.Identity) + len(o.Value) + len(o.Resource))
}

// setClaimOrigin gives a claim an origin whose reference it takes over.
func (t *Table) setClaimOrigin(c *claim, origin uint32) {
	c.origin = origin
	t.claimOriginBytes += t.origins.at(origin).storedBytes()
}

func (t *Table) releaseClaimOrigin(c *claim) {
	t.claimOriginBytes -= t.origins.at(c.origin).storedBytes()
	t.origins.release(c.origin)
}
