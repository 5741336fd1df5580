package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"syscall"
	"time"

	"holdfast/internal/daemon"
	"holdfast/internal/daemon/config"
)

// A signal has no response, so "holdfastd reload" connects to a socket instead, and the node reloads and
// reports the result. The socket is abstract, so it needs no directory and works on a full disk.

const (
	reloadTimeout = 30 * time.Second
	// exitRestartNeeded tells holdfast apply that the files are not at fault.
	exitRestartNeeded = 3
)

// reloadResult also passes between two releases, from the installation of a package until the restart.
type reloadResult struct {
	Error         string // empty if the reload succeeded
	RestartNeeded bool   `json:"EnvironmentChanged"`
}

func reloadSocket(pid int) string { return fmt.Sprint("@holdfastd/reload/", pid) }

// credentialsDigest summarizes the variables of config.Credentials. The command sends it to the node, because
// only the command gets the unit's current environment.
func credentialsDigest() []byte {
	sum := sha256.New()
	for _, name := range config.Credentials {
		fmt.Fprintf(sum, "%q%q", os.Getenv(name), os.Getenv(name+"_FILE"))
	}
	return sum.Sum(nil)
}

// serveReloads calls reload for each connection from root or this user, until stop is called.
func serveReloads(reload func(environmentChanged bool) error) (stop func()) {
	ln, err := net.Listen("unix", reloadSocket(os.Getpid()))
	if err != nil {
		return func() {} // requestReload falls back to SIGHUP, and says so
	}
	return runInBackground(func(ctx context.Context) {
		context.AfterFunc(ctx, func() { ln.Close() })
		for ctx.Err() == nil {
			nc, err := ln.Accept()
			if err == nil {
				respondToReload(nc, reload)
			} else if ctx.Err() == nil {
				time.Sleep(100 * time.Millisecond) // no descriptor is free
			}
		}
	})
}

func respondToReload(nc net.Conn, reload func(bool) error) {
	defer nc.Close()
	if peer, err := peerOf(nc); err != nil || (peer.Uid != 0 && int(peer.Uid) != os.Geteuid()) {
		return
	}
	digest := make([]byte, sha256.Size)
	nc.SetDeadline(time.Now().Add(5 * time.Second)) // a shutdown waits for this
	if _, err := io.ReadFull(nc, digest); err != nil {
		return
	}
	var result reloadResult
	if err := reload(!bytes.Equal(digest, credentialsDigest())); err != nil {
		result = reloadResult{Error: err.Error(), RestartNeeded: errors.Is(err, daemon.ErrRestartNeeded)}
	}
	nc.SetDeadline(time.Now().Add(time.Second))
	_ = json.NewEncoder(nc).Encode(result) // the command reports a missing result
}

// requestReload has the service's node reload, and succeeds only if its new settings are in force.
func requestReload() (exitCode int, err error) {
	pid, err := strconv.Atoi(os.Getenv("MAINPID"))
	if err != nil || pid <= 0 {
		return exitFailed, errors.New("MAINPID does not name the node's process: use systemctl reload holdfastd")
	}
	nc, err := dialReloadSocket(pid)
	if err != nil {
		if err := syscall.Kill(pid, syscall.SIGHUP); err != nil {
			return exitFailed, fmt.Errorf("signal process %d: %w", pid, err)
		}
		return exitFailed, fmt.Errorf("sent SIGHUP, but the node cannot report the result: read its log, or restart it (%w)", err)
	}
	defer nc.Close()
	nc.SetDeadline(time.Now().Add(reloadTimeout))
	_, _ = nc.Write(credentialsDigest()) // if that fails, there is no result
	var result reloadResult
	switch err := json.NewDecoder(nc).Decode(&result); {
	case err != nil:
		return exitFailed, fmt.Errorf("no result from the node, which may be stopping or run as another user: %w", err)
	case result.RestartNeeded:
		return exitRestartNeeded, errors.New(result.Error)
	case result.Error != "":
		return exitFailed, errors.New(result.Error)
	}
	return exitOK, nil
}

func dialReloadSocket(pid int) (net.Conn, error) {
	nc, err := net.Dial("unix", reloadSocket(pid))
	if err != nil {
		return nil, err
	}
	if peer, err := peerOf(nc); err != nil || int(peer.Pid) != pid {
		nc.Close()
		return nil, errors.New("another process has its socket")
	}
	return nc, nil
}

// peerOf identifies the process at the other end. An abstract socket has no permissions of its own.
func peerOf(nc net.Conn) (peer *syscall.Ucred, err error) {
	raw, err := nc.(*net.UnixConn).SyscallConn()
	if err != nil {
		return nil, err
	}
	closed := raw.Control(func(fd uintptr) {
		peer, err = syscall.GetsockoptUcred(int(fd), syscall.SOL_SOCKET, syscall.SO_PEERCRED)
	})
	return peer, errors.Join(closed, err)
}
