package journal

// diskSize knows no size, because a node on Windows has no journal.
func diskSize(string) (total, free int64, ok bool) { return 0, 0, false }
