// Package docs tests the documentation: it runs the commands in code blocks exactly as written, and
// checks that every link resolves.
package docs
