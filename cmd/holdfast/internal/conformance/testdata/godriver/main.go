// Command godriver is the driver of package client for holdfast conformance.
// It is in testdata so that "go install ./cmd/..." leaves it out.
package main

import (
	"fmt"
	"os"

	"holdfast/cmd/holdfast/internal/conformance/driver"
)

func main() {
	if err := driver.Serve(os.Stdin, os.Stdout); err != nil {
		fmt.Fprintf(os.Stderr, "godriver: %v\n", err)
		os.Exit(1)
	}
}
