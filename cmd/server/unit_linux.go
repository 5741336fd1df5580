package main

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"holdfast/internal/base/parse"
	"holdfast/internal/base/textfile"
)

const (
	unitName     = "holdfastd.service"
	maxUnitBytes = 1 << 20

	// defaultUnitPath lists where administrators and packages put units, in order of precedence; see systemd.unit(5).
	defaultUnitPath = "/etc/systemd/system.control:/run/systemd/system.control:/etc/systemd/system:/run/systemd/system:" +
		"/run/systemd/generator:/usr/local/lib/systemd/system:/usr/lib/systemd/system:/lib/systemd/system"
)

// unit holds the [Service] section of a systemd unit and its drop-ins: for each directive, the values since its last reset.
type unit map[string][]string

// readUnit reads the unit and its drop-ins from dirs.
func readUnit(dirs []string) (unit, error) {
	files, dropIns := []string{}, map[string]string{}
	for _, dropInDir := range []string{"service.d", unitName + ".d"} {
		for _, dir := range slices.Backward(dirs) {
			found, _ := filepath.Glob(filepath.Join(dir, dropInDir, "[^.]*.conf")) // fails only for a bad pattern
			for _, file := range found {
				dropIns[filepath.Base(file)] = file
			}
		}
	}
	for _, dir := range dirs {
		if _, err := os.Lstat(filepath.Join(dir, unitName)); err == nil {
			files = append(files, filepath.Join(dir, unitName))
			break
		}
	}
	if len(files) == 0 {
		return nil, errors.New(unitName + " is not installed")
	}
	for _, name := range slices.Sorted(maps.Keys(dropIns)) {
		if target, _ := os.Readlink(dropIns[name]); target != os.DevNull {
			files = append(files, dropIns[name])
		}
	}
	u := unit{}
	for _, file := range files {
		data, err := parse.ReadFile(file, maxUnitBytes)
		if err != nil {
			return nil, fmt.Errorf("read the unit: %w", err)
		}
		u.add(textfile.Decode(data))
	}
	return u, nil
}

// The syntax of systemd.syntax(7).
var (
	unitCommentPattern      = regexp.MustCompile(`(?m)^[ \t]*[#;].*\n?`)
	unitContinuationPattern = regexp.MustCompile(`\\\r?\n`)
	unitWordPattern         = regexp.MustCompile(`(?:[^\s"'\\]|\\.|"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*')+`)
	unitQuotingPattern      = regexp.MustCompile(`\\.|"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'`)
	unitEscapePattern       = regexp.MustCompile(`\\(.)`)
	unitVariablePattern     = regexp.MustCompile(`\$\$|\$\{\w+\}`)
)

func (u unit) add(text string) {
	text = unitContinuationPattern.ReplaceAllString(unitCommentPattern.ReplaceAllString(text, ""), " ")
	section := ""
	for line := range strings.Lines(text) {
		name, value, assigns := strings.Cut(line, "=")
		name, value = strings.TrimSpace(name), strings.TrimSpace(value)
		switch {
		case strings.HasPrefix(name, "["):
			section = name
		case section != "[Service]" || !assigns:
		case value == "":
			u[name] = nil
		default:
			u[name] = append(u[name], value)
		}
	}
}

// value returns a directive that has one value, with booleans as "true" and "false".
func (u unit) value(name string) string {
	if len(u[name]) == 0 {
		return ""
	}
	last := u[name][len(u[name])-1]
	if on, err := parse.Bool(last); err == nil && (strings.HasPrefix(name, "Protect") || strings.HasPrefix(name, "Private")) {
		return fmt.Sprint(on)
	}
	return expandSpecifiers(last)
}

// words returns a directive that is a list.
func (u unit) words(name string) []string { return splitUnitWords(strings.Join(u[name], " ")) }

func splitUnitWords(text string) (words []string) {
	for _, word := range unitWordPattern.FindAllString(text, -1) {
		word = unitQuotingPattern.ReplaceAllStringFunc(word, func(part string) string {
			if part[0] != '\\' {
				part = part[1 : len(part)-1]
			}
			return unitEscapePattern.ReplaceAllString(part, "$1")
		})
		words = append(words, expandSpecifiers(word))
	}
	return words
}

// expandSpecifiers replaces the specifiers that settings are likely to use.
func expandSpecifiers(text string) string {
	host, _ := os.Hostname() // config.Load reports a missing name
	short, _, _ := strings.Cut(host, ".")
	return strings.NewReplacer("%%", "%", "%H", host, "%l", short, "%S", "/var/lib", "%E", "/etc").Replace(text)
}

// command returns the words of ExecStart=, with $NAME and ${NAME} replaced as in systemd.service(5).
func (u unit) command(env map[string]string) (args []string) {
	for _, word := range u.words("ExecStart") {
		if name, isVariable := strings.CutPrefix(word, "$"); isVariable && !strings.ContainsAny(name, "{$") {
			args = append(args, splitUnitWords(strings.ReplaceAll(env[name], "%", "%%"))...)
			continue
		}
		args = append(args, unitVariablePattern.ReplaceAllStringFunc(word, func(variable string) string {
			if variable == "$$" {
				return "$"
			}
			return env[strings.Trim(variable, "${}")]
		}))
	}
	return args
}

// unsupportedUnitPattern matches the assignments that could change the verdict, and that check-service does not follow.
var unsupportedUnitPattern = regexp.MustCompile(`^(Bind(ReadOnly)?Paths|(ReadOnly|Inaccessible)Paths|TemporaryFileSystem|Root(Directory|Image)|` +
	`DynamicUser|\w+Credential\w*|PassEnvironment|ExecCondition)=|^(Environment\w*|ExecStart|User|Group|\w+Directory|ReadWritePaths)=(?:[^%]|%[%HlSE])*%[^%HlSE]`)

// unsupported returns the names of such directives.
func (u unit) unsupported() (names []string) {
	for _, name := range slices.Sorted(maps.Keys(u)) {
		if len(u[name]) > 0 && unsupportedUnitPattern.MatchString(name+"="+strings.Join(u[name], " ")) {
			names = append(names, name)
		}
	}
	return names
}
