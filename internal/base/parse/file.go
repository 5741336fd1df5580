package parse

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
)

// FileKind is a kind of file that a setting can name. Its text is for messages.
type FileKind string

// The kinds of file that are easily confused.
const (
	ConfigFile      FileKind = "a configuration file"
	TokensFile      FileKind = "a tokens file"
	KeyFile         FileKind = "a private key"
	CertificateFile FileKind = "a certificate"
	SecretFile      FileKind = "a single token or secret"
)

var fileKindPatterns = []struct {
	kind    FileKind
	pattern *regexp.Regexp
}{
	{ConfigFile, regexp.MustCompile(`(?m)^\s*(export\s+)?HOLDFAST_\w+\s*=`)},
	{TokensFile, regexp.MustCompile(`(?m)^\s*\{.*"sha256"`)},
	{KeyFile, regexp.MustCompile(`(?m)^-----BEGIN .*PRIVATE KEY-----`)},
	{CertificateFile, regexp.MustCompile(`(?m)^-----BEGIN CERTIFICATE-----`)},
	{SecretFile, regexp.MustCompile(`^[\w+/-]{12,}={0,2}$`)},
}

// KindOf guesses the kind of a file from its decoded content. It returns "" if it cannot tell.
func KindOf(data []byte) FileKind {
	text := Trim(string(data))
	for _, k := range fileKindPatterns {
		if k.pattern.MatchString(text) {
			return k.kind
		}
	}
	return ""
}

// Mismatch returns an error if the named file's content looks like a kind other than k.
func (k FileKind) Mismatch(name string, data []byte) error {
	if found := KindOf(data); found != "" && found != k {
		return fmt.Errorf("%s looks like %s, not %s", name, found, k)
	}
	return nil
}

// CheckSecretPath returns an error if the path of a secret's file leads nowhere. The error omits the
// path, which may be the secret itself, unless it is absolute and in a directory other than the root.
func CheckSecretPath(name string) error {
	_, err := os.Stat(name)
	if err == nil || errors.Is(err, fs.ErrPermission) { // a directory in it exists, so it is a path
		return nil
	}
	if dir := filepath.Dir(filepath.Clean(name)); filepath.IsAbs(name) && dir != filepath.Dir(dir) {
		if info, dirErr := os.Stat(dir); dirErr == nil && info.IsDir() {
			return &fs.PathError{Op: "open", Path: name, Err: errors.Unwrap(err)}
		}
	}
	return fmt.Errorf("%w; check its name and directory, and that you did not give its content",
		&fs.PathError{Op: "open", Path: "the given file", Err: errors.Unwrap(err)})
}
