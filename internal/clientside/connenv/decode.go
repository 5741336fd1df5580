package connenv

import "strings"

// Decoder returns the text of a file. The CLI passes one that also reads UTF-16, which needs a
// dependency that package client must not have.
type Decoder func(content []byte) string

var newlineNormalizer = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// UTF8 is the Decoder for UTF-8 with an optional byte order mark and any line ending.
func UTF8(content []byte) string {
	return newlineNormalizer.Replace(strings.TrimPrefix(string(content), "\ufeff"))
}
