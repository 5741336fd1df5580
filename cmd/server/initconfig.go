package main

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// initConfig creates a configuration file with a random cluster secret. It keeps an existing file, so it can run before
// every start. The container image has no shell that could do this.
func initConfig(file string, stdout, stderr io.Writer) int {
	if file == "" {
		fmt.Fprintln(stderr, "holdfastd: init needs --config FILE")
		return exitUsage
	}
	switch err := createAtomically(file, "HOLDFAST_CLUSTER_SECRET="+rand.Text()+"\n"); {
	case errors.Is(err, os.ErrExist):
		fmt.Fprintln(stdout, "keeping the existing", file)
	case err != nil:
		fmt.Fprintf(stderr, "holdfastd: create %s: %v\n", file, err)
		return exitFailed
	default:
		fmt.Fprintln(stdout, "created", file)
	}
	return exitOK
}

// createAtomically creates a file with mode 0600 that is never seen incomplete. It fails if the file exists.
func createAtomically(name, content string) error {
	temp, err := os.CreateTemp(filepath.Dir(name), ".holdfast-init-")
	if err != nil {
		return err
	}
	defer os.Remove(temp.Name())
	_, err = temp.WriteString(content)
	if err := errors.Join(err, temp.Sync(), temp.Close()); err != nil {
		return err
	}
	return os.Link(temp.Name(), name)
}
