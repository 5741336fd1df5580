// Package fence protects a resource from stale lock holders: it remembers the highest fencing token that the resource has
// seen and refuses lower ones.
//
// A lock alone cannot do that. A program can be paused between checking its lock and writing, for longer than its lease.
// When it resumes, another holder has already written, but with a higher token.
//
//   - [Guard] is for a resource behind one process: a device, a cache, a proxy.
//   - [Transact] and [Claim] are for PostgreSQL; [Updated] is for a token column in your own table.
//   - [UpdateEnvelope] is for object stores with conditional writes, including S3.
//
// A new holder must raise the fence before it reads what it will change, or write conditionally on what it read. Otherwise
// a stale holder can write in between, and that update is lost.
//
// Fence exclusive locks only. The holders of a shared lock or a semaphore have different tokens at the same time, and only
// the highest would be accepted. So have the holders of a pool: name its fences by key and resource together, as in
// lock.Key() + "/" + lock.Resource().
package fence
