package parse

import "regexp"

var shellSyntaxHints = []struct {
	pattern *regexp.Regexp
	hint    string
}{
	{regexp.MustCompile(`\$[A-Za-z_{(]|` + "`.+`"), "variables and commands are not expanded"},
	{regexp.MustCompile(`^~\w*(/|$)`), "~ is not the home directory"},
	{regexp.MustCompile(`\s#|#\s`), "# starts a comment only at the beginning of a line"},
	{regexp.MustCompile(`^["'“„‘]|["'”’]$`), "the quotes are part of it"},
	{regexp.MustCompile(`\{[^{}]*(,|\.\.)[^{}]*\}`), "braces are not expanded"},
	{regexp.MustCompile(`;$`), "the semicolon is part of it"},
}

// ShellSyntaxHint says what a shell would have changed in text that reached the program unchanged, or returns "".
func ShellSyntaxHint(text string) string {
	for _, syntax := range shellSyntaxHints {
		if syntax.pattern.MatchString(text) {
			return syntax.hint
		}
	}
	return ""
}
