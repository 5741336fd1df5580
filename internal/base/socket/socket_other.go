//go:build !unix

package socket

import (
	"errors"
	"net"
	"syscall"
)

// RawConn returns nil: on this system, all I/O goes through package net.
func RawConn(net.Conn) syscall.RawConn { return nil }

// Read is not supported on this system.
func Read(uintptr, []byte) (int, bool, error) { return 0, false, errors.ErrUnsupported }

// Write is not supported on this system.
func Write(uintptr, []byte) (int, bool, error) { return 0, false, errors.ErrUnsupported }
