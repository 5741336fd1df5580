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
	systemdQuoted = `(?:'[^']*'?|"(?:[^"\\]|\\.)*"?)`
	systemdRest   = `(?:[^\\\r\n]|\\.?)*` // to the end of the line; a backslash continues it, in a comment only before systemd 254
)

var (
	// systemdEntry captures a comment, or a name and the rest of its assignment.
	systemdEntry  = regexp.MustCompile(`(?s)[ \t\r\n]*(?:([#;]` + systemdRest + `)|([^=\r\n]*)(=[ \t]*(?:` + systemdQuoted + `[ \t]*)*` + systemdRest + `)?)`)
	systemdName   = regexp.MustCompile(`^[A-Za-z_]\w*[ \t]*$`)
	markedComment = regexp.MustCompile(`^\x{feff}[ \t]*([#;]|$)`)
	innerSetting  = regexp.MustCompile(`HOLDFAST_\w+[ \t]*=`)
	laterSetting  = regexp.MustCompile(`[\r\n][ \t]*(export[ \t]+)?HOLDFAST_`)
	authSetting   = regexp.MustCompile(`^(\w*)(AUTH_TOKEN(?:_FILE)?|TOKENS_FILE)[ \t]*$`)
)

// CheckSystemdFile reports the first line of an environment file that systemd would drop. systemd starts the service
// anyway, possibly without its auth token. A missing file is no error, but a link to one is. Errors quote nothing: a line
// could hold a secret.
func CheckSystemdFile(name string) error {
	target, _ := os.Readlink(name)
	data, err := parse.ReadFile(name, maxFileBytes)
	if target == os.DevNull || target == "" && errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	text, end := string(data), 0
	for _, entry := range systemdEntry.FindAllStringSubmatch(text, -1) {
		end += len(entry[0])
		if err := checkSystemdEntry(entry[1], entry[2], entry[3]); err != nil {
			start := end - len(entry[1]+entry[2]+entry[3])
			return fmt.Errorf("%s: line %d: %w", name, 1+strings.Count(text[:start], "\n"), err)
		}
	}
	return nil
}

func checkSystemdEntry(comment, name, value string) error {
	// The node takes a name without its prefix for another program's variable, so it would not report this typo.
	if m := authSetting.FindStringSubmatch(name); m != nil && !hasPrefix(name) && (m[1] == "" || distance(m[1], prefix+"_") <= 2) {
		return fmt.Errorf("unknown setting; did you mean %s_%s?", prefix, m[2])
	}
	switch {
	case strings.Contains(comment+name+value, "\x00") || value != "" && !systemdText(name+value):
		return errors.New("systemd would ignore the file; save it as UTF-8")
	case laterSetting.MatchString(comment):
		return errors.New("systemd would continue this comment over the next setting; remove the backslash at its end")
	case innerSetting.MatchString(value):
		return errors.New("systemd would read another setting as part of this value; check quotes, backslashes and line ends")
	case name+value == "" || markedComment.MatchString(name) || value != "" && systemdName.MatchString(name):
		return nil
	case strings.HasPrefix(name, "\ufeff"):
		return errors.New("systemd would ignore this line; save the file as UTF-8 without a byte order mark")
	}
	return errors.New(`systemd would ignore this line; write NAME=value without "export", or start a comment with #`)
}

// systemdText reports whether systemd accepts text as UTF-8.
func systemdText(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool { return unicode.Is(unicode.Noncharacter_Code_Point, r) })
}
