//go:build !linux

package main

import "github.com/KimMachineGun/automemlimit/memlimit"

// machineMemory returns the machine's memory in bytes, or 0.
func machineMemory() uint64 {
	total, _ := memlimit.FromSystem()
	return total
}
