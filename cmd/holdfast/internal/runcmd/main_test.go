package runcmd

import (
	"io"
	"testing"

	"go.uber.org/goleak"

	"holdfast/cmd/holdfast/internal/cli"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// exitCodeOf returns the code with which err ends the program.
func exitCodeOf(err error) int { return cli.NewApp("test", nil, nil, io.Discard).ReportError(err) }
