// Package textfile reads the text files of the server and the CLI. It is apart from package parse
// because package client imports that, and must have no dependencies.
package textfile

import (
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"holdfast/internal/base/parse"
)

var newlineNormalizer = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// Decode returns the text of a file, with \n as the line ending. A byte order mark selects UTF-8 or
// UTF-16, which Windows PowerShell writes. Without one, the bytes are kept as they are.
func Decode(content []byte) string {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), content) // malformed UTF-16 gives U+FFFD, not an error
	return newlineNormalizer.Replace(string(text))
}

// Read returns the decoded text of a regular file of at most limit bytes.
func Read(name string, limit int64) ([]byte, error) {
	content, err := parse.ReadFile(name, limit)
	return []byte(Decode(content)), err
}
