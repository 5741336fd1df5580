//go:build !linux

package main

import "errors"

func serveReloads(func(bool) error) (stop func()) { return func() {} }

func requestReload() error { return errors.New("this command needs Linux") }
