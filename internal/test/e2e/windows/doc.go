// Package windows tests the server, the CLI and the Python client on Windows. On Linux it builds
// those tests for Windows and runs them under Wine.
package windows
