package config

// descriptorLimit returns how many handles Windows allows a process.
func descriptorLimit() uint64 { return 1 << 24 }
