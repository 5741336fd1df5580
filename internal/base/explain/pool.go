package explain

import "fmt"

// Pool counts a pool's resources by state.
func Pool(free, held, disabled int) string {
	text := fmt.Sprintf("%s free, %s held", GroupDigits(free), GroupDigits(held))
	if disabled > 0 {
		text += ", " + GroupDigits(disabled) + " disabled"
	}
	return text
}

// Disabler says who has disabled a resource, given an owner label or address, and any identity.
func Disabler(by, identity string) string {
	if identity == "" {
		return by
	}
	return identity + " (" + by + ")"
}

// AllDisabled says why a pattern is not granted, given one of its matches, which are all disabled.
func AllDisabled(pattern, name, reason string) string {
	if pattern == name {
		return fmt.Sprintf("resource %q is disabled: %s", name, reason)
	}
	return fmt.Sprintf("every resource that matches %q is disabled, such as %q: %s", pattern, name, reason)
}
