package harness

// OnLinux depends on the selected files and not on runtime.GOOS, so that it is false when the files
// for macOS are tested on Linux.
const OnLinux = true
