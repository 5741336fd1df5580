package config

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"holdfast/internal/parse"
)

// The syntax of EnvironmentFile=, from systemd.exec(5). A quote that is not closed extends to the end of the file.
const (
	systemdQuotedExpr   = `(?:'[^']*'?|"(?:[^"\\]|\\.)*"?)`
	systemdLineRestExpr = `(?:[^\\\r\n]|\\.?)*` // rest of the line, with backslash continuations (in comments, only before systemd 254)
)

var (
	// systemdEntryPattern captures a comment, or a name and the rest of its assignment.
	systemdEntryPattern      = regexp.MustCompile(`(?s)[ \t\r\n]*(?:([#;]` + systemdLineRestExpr + `)|([^=\r\n]*)(=[ \t]*(?:` + systemdQuotedExpr + `[ \t]*)*` + systemdLineRestExpr + `)?)`)
	systemdNamePattern       = regexp.MustCompile(`^[A-Za-z_]\w*[ \t]*$`)
	bomCommentPattern        = regexp.MustCompile(`^\x{feff}[ \t]*([#;]|$)`)
	settingInValuePattern    = regexp.MustCompile(`HOLDFAST_\w+[ \t]*=`)
	settingOnNextLinePattern = regexp.MustCompile(`[\r\n][ \t]*(export[ \t]+)?HOLDFAST_`)
	authSettingPattern       = regexp.MustCompile(`^(\w*)(AUTH_TOKEN(?:_FILE)?|TOKENS_FILE)[ \t]*$`)
)

// CheckSystemdFile reports the first line of an environment file that systemd would drop. systemd starts the service
// anyway, possibly without its auth token. A missing file is no error, but a link to one is. Errors quote nothing: a line
// could hold a secret.
func CheckSystemdFile(name string) error {
	target, _ := os.Readlink(name)
	data, err := parse.ReadFile(name, maxFileBytes)
	if target == os.DevNull || (target == "" && errors.Is(err, os.ErrNotExist)) {
		return nil
	} else if err != nil {
		return err
	}
	text, end := string(data), 0
	for _, entry := range systemdEntryPattern.FindAllStringSubmatch(text, -1) {
		end += len(entry[0])
		if err := checkSystemdEntry(entry[1], entry[2], entry[3]); err != nil {
			start := end - len(entry[1]+entry[2]+entry[3])
			return fmt.Errorf("%s: line %d: %w", name, 1+strings.Count(text[:start], "\n"), err)
		}
	}
	return nil
}

func checkSystemdEntry(comment, name, value string) error {
	// The node assumes that a name without the prefix belongs to another program, so it would not
	// report this typo.
	if m := authSettingPattern.FindStringSubmatch(name); m != nil && !hasEnvPrefix(name) && (m[1] == "" || editDistance(m[1], envPrefix+"_") <= 2) {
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
