//go:build unix && !linux && !darwin

package child

import "errors"

func listProcesses() ([]listedProcess, error) { return nil, errors.ErrUnsupported }

func lookUpProcess(int) ([]listedProcess, error) { return nil, errors.ErrUnsupported }

func listChildren(int) ([]int, error) { return nil, errors.ErrUnsupported }

func hasEnvEntry(int, string) bool { return false }
