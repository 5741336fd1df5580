// Package filetrace stops real code before each of its file operations, including those inside
// libraries. A test can make the operation fail, or take an image of what a kill or a power failure
// at that moment would leave.
//
// It needs no hook in the code and no privilege: the code runs on a thread whose seccomp filter hands
// those system calls to the test. Goroutines that the code starts are not traced. The package is
// empty except on Linux for amd64 and arm64.
package filetrace
