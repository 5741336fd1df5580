package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"holdfast/internal/base/parse"
)

// A random secret can contain any character, so these patterns are narrower than parse.ShellSyntaxHint. After a bare $, they
// expect words: digits are at the end, or in a name that is in upper case, or in lower case with underscores.
const shellExpansionExpr = `\$\(.+\)|\$\{[A-Za-z_{].*\}|` + "`.+`" + `|\$\$?(?:[A-Za-z_]+\d*|[A-Z][A-Z\d_]*|[a-z][a-z\d]*_[a-z\d_]*)`

var (
	onlyExpansionPattern = regexp.MustCompile(`(?s)^(?:` + shellExpansionExpr + `)+"?;?$`)
	// secretSyntaxPattern matches an expansion within other text, quotes, a comment, and what another shell's echo leaves.
	secretSyntaxPattern = regexp.MustCompile(`\$\{\w+\}|\$\(\w+[ )]|\$[A-Z]+_[A-Z_]{3}|^".*"$|^'.*'$|\s#|#\s|^-[ne] |\\n$`)
	// sensitiveTextPattern matches NAME=VALUE if the value may hold a secret by mistake.
	sensitiveTextPattern = regexp.MustCompile(`(?s)^\w*(SECRET|TOKEN|TLS_KEY)|@|-----BEGIN `)
)

// isOnlyExpansion reports whether a secret, or one of two cluster secrets, consists of what a shell would have replaced.
func isOnlyExpansion(name, value string) bool {
	parts := []string{value}
	if name == "HOLDFAST_CLUSTER_SECRET" {
		parts = append(parts, strings.Split(value, ",")...)
	}
	return slices.ContainsFunc(parts, func(part string) bool {
		return onlyExpansionPattern.MatchString(parse.Trim(part))
	})
}

// shellSyntaxWarning returns a warning if a variable's value looks as if it was written for a shell, or "".
func shellSyntaxWarning(name, value string, secret bool) string {
	hint := parse.ShellSyntaxHint(value)
	switch {
	case secret && secretSyntaxPattern.MatchString(value):
		return "the secret seems to include shell syntax, such as quotes, a comment or a variable, which is used literally; if that is a mistake, rotate it"
	case secret || hint == "":
		return ""
	case sensitiveTextPattern.MatchString(name + "=" + value):
		return "its value is used literally: " + hint
	}
	return fmt.Sprintf("%q is used literally: %s", value, hint)
}

// checkShellSyntax reports valid values that a shell would have changed. The --config file refuses those itself,
// unless they are quoted on purpose.
func (s *Settings) checkShellSyntax() {
	for _, st := range s.settings {
		if !st.valid || (!st.isSecret() && strings.HasPrefix(st.source, sourceConfigPrefix)) {
			continue
		}
		if st.isSecret() && isOnlyExpansion(st.name, st.rawText) {
			s.refuseAtStart(st.name, "the secret would be the literal text of a shell variable or command, which is easy to guess; "+
				"use the secret itself, or name its file in %s_FILE", st.name)
		} else if warning := shellSyntaxWarning(st.name, st.rawText, st.isSecret()); warning != "" {
			s.addWarning(st.name, "%s", warning)
		}
	}
}
