package main

import "github.com/prometheus/procfs"

// machineMemory returns the machine's memory in bytes, or 0. Unlike sysinfo(2), /proc/meminfo shows an LXC container its own share.
func machineMemory() uint64 {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return 0
	}
	info, err := proc.Meminfo()
	if err != nil || info.MemTotalBytes == nil {
		return 0
	}
	return *info.MemTotalBytes
}
