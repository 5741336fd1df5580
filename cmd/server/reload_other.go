//go:build !linux

package main

import "errors"

func serveReloads(func(bool) error) (stop func()) { return func() {} }

func requestReload() (exitCode int, err error) {
	return exitFailed, errors.New("this command needs Linux")
}
