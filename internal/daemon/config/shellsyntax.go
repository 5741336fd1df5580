package config

import (
	"regexp"
	"slices"
	"strings"

	"holdfast/internal/base/envfile"
	"holdfast/internal/base/parse"
)

// A random secret can contain any character, so these patterns are narrower than parse.ShellSyntaxHint. After a bare $, they
// expect words: digits are at the end, or in a name that is in upper case, or in lower case with underscores.
const shellExpansionExpr = `\$\(.+\)|\$\{[A-Za-z_{].*\}|` + "`.+`" + `|\$\$?(?:[A-Za-z_]+\d*|[A-Z][A-Z\d_]*|[a-z][a-z\d]*_[a-z\d_]*)`

var (
	onlyExpansionPattern = regexp.MustCompile(`(?s)^(?:` + shellExpansionExpr + `)+"?;?$`)
	// secretSyntaxPattern matches an expansion within other text, quotes, a comment, and what another shell's echo leaves.
	secretSyntaxPattern = regexp.MustCompile(`\$\{\w+\}|\$\(\w+[ )]|\$[A-Z]+_[A-Z_]{3}|^".*"$|^'.*'$|\s#|#\s|^-[ne] |\\n$`)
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

// checkShellSyntax reports valid values that a shell would have changed. The --config file refuses those itself,
// unless they are quoted on purpose.
func (s *Settings) checkShellSyntax() {
	for _, st := range s.settings {
		if !st.valid || (!st.isSecret() && strings.HasPrefix(st.source, sourceConfigPrefix)) {
			continue
		}
		switch hint := parse.ShellSyntaxHint(st.rawText); {
		case st.isSecret() && isOnlyExpansion(st.name, st.rawText):
			s.refuseAtStart(st.name, "the secret would be the literal text of a shell variable or command, which is easy to guess; "+
				"use the secret itself, or name its file in %s_FILE", st.name)
		case st.isSecret() && secretSyntaxPattern.MatchString(st.rawText):
			s.addWarning(st.name, "the secret seems to include shell syntax, such as quotes, a comment or a variable, which is used literally; if that is a mistake, rotate it")
		case st.isSecret() || hint == "":
		case envfile.MayBeSecret(st.name, st.rawText):
			s.addWarning(st.name, "its value is used literally: %s", hint)
		default:
			s.addWarning(st.name, "%q is used literally: %s", st.rawText, hint)
		}
	}
}
