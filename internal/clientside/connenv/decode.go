package connenv

import "strings"

// Decoder returns the text of a file. The CLI passes one that also reads UTF-16, which needs a
// dependency that package client must not have.
type Decoder func(content []byte) string

// UTF8 is the Decoder for UTF-8 with an optional byte order mark.
func UTF8(content []byte) string { return strings.TrimPrefix(string(content), "\ufeff") }
