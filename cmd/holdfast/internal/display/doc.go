// Package display formats what several commands print: untrusted text, numbers, tables, JSON, and
// descriptions of holders and waits. It knows no flags and opens no connections.
package display
