//go:build maclogic

package child

// macLogic makes Linux track jobs as macOS does, so that tests can run that code.
const macLogic = true
