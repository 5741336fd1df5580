package config

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"holdfast/internal/base/envfile"
	"holdfast/internal/base/parse"
	"holdfast/internal/base/typo"
)

// The syntax of EnvironmentFile=, from systemd.exec(5). A quote that is not closed extends to the end of the file.
const (
	systemdQuotedExpr   = `(?:'[^']*'?|"(?:[^"\\]|\\.)*"?)`
	systemdLineRestExpr = `(?:[^\\\r\n]|\\.?)*` // rest of the line, with backslash continuations (in comments, only before systemd 254)
)

var (
	// systemdEntryPattern captures a comment, or a name and the rest of its assignment.
	systemdEntryPattern        = regexp.MustCompile(`(?s)[ \t\r\n]*(?:([#;]` + systemdLineRestExpr + `)|([^=\r\n]*)(=[ \t]*(?:` + systemdQuotedExpr + `[ \t]*)*` + systemdLineRestExpr + `)?)`)
	systemdNamePattern         = regexp.MustCompile(`^[A-Za-z_]\w*[ \t]*$`)
	systemdQuotedPattern       = regexp.MustCompile(`(?s)^` + systemdQuotedExpr)
	systemdLiteralPattern      = regexp.MustCompile(`^'[^']*'[ \t]*$`)
	systemdEscapePattern       = regexp.MustCompile(`\\(?:[\r\n]|(.)|$)|[ \t]+$`) // and trailing white space
	systemdQuotedEscapePattern = regexp.MustCompile(`\\(?:\n|(["\\$\x60]))`)
	bomCommentPattern          = regexp.MustCompile(`^\x{feff}[ \t]*([#;]|$)`)
	settingInValuePattern      = regexp.MustCompile(`HOLDFAST_\w+[ \t]*=`)
	settingOnNextLinePattern   = regexp.MustCompile(`[\r\n][ \t]*(export[ \t]+)?HOLDFAST_`)
	authSettingPattern         = regexp.MustCompile(`^(\w*)(AUTH_TOKEN(?:_FILE)?|TOKENS_FILE)[ \t]*$`)
)

// SystemdFile is an environment file as systemd reads it.
type SystemdFile struct {
	// Problem is a line that systemd would drop, which could leave the service without its auth token, or a secret that
	// only a shell would expand. It quotes nothing: a line could hold a secret.
	Problem  error
	Warnings []string
}

// ReadSystemdFile reads an environment file. A missing file is no error, but a link to one is.
func ReadSystemdFile(name string) (SystemdFile, error) {
	target, _ := os.Readlink(name)
	data, err := parse.ReadFile(name, maxFileBytes)
	if target == os.DevNull || (target == "" && errors.Is(err, os.ErrNotExist)) {
		return SystemdFile{}, nil
	} else if err != nil {
		return SystemdFile{}, err
	}
	var file SystemdFile
	linesBefore := 0
	last := map[string]envfile.Assignment{} // with the values as they are written
	for _, entry := range systemdEntryPattern.FindAllStringSubmatch(string(data), -1) {
		linesBefore += strings.Count(entry[0], "\n")
		line := 1 + linesBefore - strings.Count(entry[1]+entry[2]+entry[3], "\n")
		if err := checkSystemdEntry(entry[1], entry[2], entry[3]); err != nil && file.Problem == nil {
			file.Problem = fmt.Errorf("%s: line %d: %w", name, line, err)
		}
		if entry[3] != "" && systemdNamePattern.MatchString(entry[2]) {
			a := envfile.Assignment{Line: line, Name: strings.TrimSpace(entry[2]), Value: strings.TrimLeft(entry[3][1:], " \t")}
			last[a.Name] = a
		}
	}
	for _, st := range settingsOf(&Config{}) {
		file.checkShellSyntax(name, last[st.name], st.isSecret())
		file.checkShellSyntax(name, last[st.name+"_FILE"], false)
	}
	return file, nil
}

func (f *SystemdFile) checkShellSyntax(file string, a envfile.Assignment, secret bool) {
	if systemdLiteralPattern.MatchString(a.Value) {
		return
	}
	value, where := parse.Trim(unquoteSystemd(a.Value)), fmt.Sprintf("%s: line %d: %s", file, a.Line, a.Name)
	meant := value
	if envfile.InlineComment.MatchString(a.Value) { // after a closing quote, the value does not show it
		value, meant = parse.Trim(a.Value), unquoteSystemd(envfile.InlineComment.ReplaceAllString(a.Value, ""))
	}
	if secret && isOnlyExpansion(a.Name, meant) {
		f.Problem = cmp.Or(f.Problem, fmt.Errorf("%s: systemd expands nothing, so %s; "+secretFileAdvice, where, literalSecretProblem, a.Name))
	} else if warning := shellSyntaxWarning(a.Name, value, secret); warning != "" {
		f.Warnings = append(f.Warnings, where+": "+warning)
	}
}

// unquoteSystemd returns the value of an assignment. Quotes count only before the first unquoted character.
func unquoteSystemd(text string) (value string) {
	for {
		quoted := systemdQuotedPattern.FindString(text)
		if quoted == "" {
			return value + systemdEscapePattern.ReplaceAllString(text, "$1")
		}
		text = strings.TrimLeft(text[len(quoted):], " \t")
		inside := strings.TrimSuffix(quoted[1:], quoted[:1])
		if quoted[0] == '"' {
			inside = systemdQuotedEscapePattern.ReplaceAllString(inside, "$1")
		}
		value += inside
	}
}

func checkSystemdEntry(comment, name, value string) error {
	// The node assumes that a name without the prefix belongs to another program, so it would not
	// report this typo.
	if m := authSettingPattern.FindStringSubmatch(name); m != nil && !envfile.HasPrefix(name) && (m[1] == "" || typo.Count(m[1], envPrefix+"_", 2) <= 2) {
		return fmt.Errorf("unknown setting; did you mean %s_%s?", envPrefix, m[2])
	}
	switch {
	case strings.Contains(comment+name+value, "\x00") || (value != "" && !isSystemdUTF8(name+value)):
		return errors.New("systemd would ignore the file; save it as UTF-8")
	case settingOnNextLinePattern.MatchString(comment):
		return errors.New("systemd would continue this comment over the next setting; remove the backslash at its end")
	case settingInValuePattern.MatchString(value):
		return errors.New("systemd would read another setting as part of this value; check quotes, backslashes and line ends")
	case name+value == "" || bomCommentPattern.MatchString(name) || (value != "" && systemdNamePattern.MatchString(name)):
		return nil
	case strings.HasPrefix(name, "\ufeff"):
		return errors.New("systemd would ignore this line; save the file as UTF-8 without a byte order mark")
	}
	return errors.New(`systemd would ignore this line; write NAME=value without "export", or start a comment with #`)
}

// isSystemdUTF8 reports whether systemd accepts text as UTF-8.
func isSystemdUTF8(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool { return unicode.Is(unicode.Noncharacter_Code_Point, r) })
}
