//go:build !linux

package main

import (
	"context"
	"fmt"
	"io"
)

func checkService(_ context.Context, _, stderr io.Writer) int {
	fmt.Fprintln(stderr, "holdfastd: cannot check the service: systemd needs Linux")
	return exitFailed
}
