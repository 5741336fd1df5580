package connenv

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"holdfast/internal/base/parse"
)

// maxSecretFileBytes limits a file that is read again.
const maxSecretFileBytes = 1 << 20

// Token returns a function that gives the current auth token, or "" if none is configured: see
// TokenFile.
func Token(getenv Getenv, decode Decoder) (func() string, error) {
	file, literal := getenv(AuthTokenFile), getenv(AuthToken)
	if file == "" {
		return func() string { return literal }, nil
	}
	if literal != "" {
		return nil, fmt.Errorf("%s and %s are both set: unset one", AuthToken, AuthTokenFile)
	}
	token, err := TokenFile(file, decode)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", AuthTokenFile, err)
	}
	return token, nil
}

// TokenFile reads the auth token in a file, and returns a function that reads it again: see Reloading.
func TokenFile(file string, decode Decoder) (func() string, error) {
	token, err := Reloading(file, func(content []byte) (string, error) {
		token := parse.Trim(decode(content))
		if token == "" {
			return "", fmt.Errorf("%s is empty", file)
		}
		if strings.ContainsAny(token, "\x00\ufffd") { // U+FFFD also matches invalid UTF-8
			return "", fmt.Errorf("%s holds no usable auth token: save the file as UTF-8", file)
		}
		return token, nil
	})
	if err != nil {
		return nil, fmt.Errorf("read auth token: %w", err)
	}
	return token, nil
}

// ReadSecretFile reads a file or a pipe. If there is none, its error omits the name, which may be the
// secret itself.
func ReadSecretFile(file string) ([]byte, error) {
	if err := parse.CheckSecretPath(file); err != nil {
		return nil, err
	}
	return os.ReadFile(file)
}

// Reloading decodes a file, and returns a function that decodes it again at each call, so that a
// secret can be rotated. That function returns the last valid value if the file is missing or invalid,
// as it may be while it is replaced, or if it is a pipe. It is safe for concurrent use.
func Reloading[T any](file string, decode func([]byte) (T, error)) (func() T, error) {
	content, err := ReadSecretFile(file)
	if err != nil {
		return nil, err
	}
	last, err := decode(content)
	if err != nil {
		return nil, err
	}
	file = absolutePath(file)
	var mu sync.Mutex
	return func() T {
		mu.Lock()
		defer mu.Unlock()
		if content, err := parse.ReadFile(file, maxSecretFileBytes); err == nil {
			if value, err := decode(content); err == nil {
				last = value
			}
		}
		return last
	}, nil
}

// absolutePath returns a name of file that stays valid if the program changes its directory.
func absolutePath(file string) string {
	if dir, err := os.Getwd(); err == nil && !filepath.IsAbs(file) {
		return dir + string(filepath.Separator) + file // filepath.Abs would misread ".." after a symbolic link
	}
	return file
}
