package store

// isInUse reports false: no node opens a data directory on Windows.
func (s *Store) isInUse() bool { return false }
