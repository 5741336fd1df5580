package certs

import (
	"bytes"

	"holdfast/internal/base/textfile"
)

// Files holds the paths of the PEM files. An empty path means that the file is not used.
type Files struct {
	Cert     string // the node's certificate, followed by any intermediates
	Key      string // the private key of Cert
	CA       string // verifies peers; if empty, the system's CAs do
	ClientCA string // verifies clients; if empty, clients need no certificate

	// Peers means that the node also presents its certificate to other nodes, so ClientCA must
	// accept it as a client certificate.
	Peers bool

	// Host is the name or IP address at which other nodes dial this one. It is empty if none does.
	Host string
}

// Part identifies one of the files in Files.
type Part uint8

const (
	Cert Part = iota
	Key
	CA
	ClientCA
	numParts
)

// FileError is an error in one of the files.
type FileError struct {
	Part Part
	Err  error
}

func (e *FileError) Error() string { return e.Err.Error() }

// Unwrap returns the underlying error.
func (e *FileError) Unwrap() error { return e.Err }

// fileContents holds the bytes of each file, indexed by Part.
type fileContents [numParts][]byte

func (c *fileContents) equal(other *fileContents) bool {
	for i := range c {
		if !bytes.Equal(c[i], other[i]) {
			return false
		}
	}
	return true
}

// maxFileBytes limits the size of a file. The bundle of all public CAs is 0.2 MiB.
const maxFileBytes = 4 << 20

func (f *Files) read() (c fileContents, err error) {
	for part, name := range [numParts]string{Cert: f.Cert, Key: f.Key, CA: f.CA, ClientCA: f.ClientCA} {
		if name == "" {
			continue
		}
		if c[part], err = textfile.Read(name, maxFileBytes); err != nil {
			return c, &FileError{Part(part), err}
		}
	}
	return c, nil
}
