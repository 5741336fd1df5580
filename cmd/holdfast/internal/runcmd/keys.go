package runcmd

import (
	"fmt"
	"strings"
)

// unescapeKeys replaces the values of --also-key with the keys that they stand for. It refuses one that
// looks like a list, or like the next flag after an unset variable: nobody else would use that key,
// so it would be granted at once. A backslash before the comma or the dash makes it part of the key.
func unescapeKeys(values []string) error {
	for i, value := range values {
		if strings.HasPrefix(value, "-") {
			return fmt.Errorf(`--also-key: %q looks like a flag, so the key may be missing; if the key begins with a dash, write '\%s'`, value, escapeCommas(value))
		}
		if strings.Count(value, ",") > strings.Count(value, `\,`) {
			return fmt.Errorf(`--also-key: %q looks like a list; repeat the flag for each key or, if it is one key, write '%s'`, value, escapeCommas(value))
		}
		if strings.HasPrefix(strings.TrimLeft(value, `\`), "-") {
			value = value[1:]
		}
		values[i] = strings.ReplaceAll(value, `\,`, ",")
	}
	return nil
}

func escapeCommas(key string) string { return strings.ReplaceAll(key, ",", `\,`) }
