package node

// QueuePositions appends to dst the queue position of the session's waiter for each ref, or 0 if it
// is not waiting. Transports use it for periodic updates. It costs one lookup per ref under the
// node's mutex.
func (s *Session) QueuePositions(refs []uint64, dst []uint32) []uint32 {
	s.node.takeMutexForClient()
	defer s.node.mu.Unlock()
	for _, ref := range refs {
		dst = append(dst, s.node.table.QueuePosition(s.id, ref))
	}
	return dst
}
