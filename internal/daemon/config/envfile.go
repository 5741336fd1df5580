package config

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"holdfast/internal/base/parse"
	"holdfast/internal/base/textfile"
)

const maxFileBytes = 1 << 20

// Shells, systemd, Docker and dotenv libraries disagree about expansion, escapes and comments in env files. This reader
// expands nothing, and refuses a value that they would read differently. Its errors quote no value: it could be a secret.
var (
	variableNamePattern    = regexp.MustCompile(`^\w+$`)
	embeddedSettingPattern = regexp.MustCompile(`\bHOLDFAST_\w+=`)
	upperCaseNamePattern   = regexp.MustCompile(`^[A-Z_][A-Z0-9_]*$`)
	inlineCommentPattern   = regexp.MustCompile(`[ \t]#.*`)
	expansionPattern       = regexp.MustCompile("\\$[\\w{($]|[\\\\`]")
)

// assignment is one NAME=value of an env file.
type assignment struct {
	line        int
	name, value string
}

// readConfigFile returns the settings in the --config file, if one is given.
func (s *Settings) readConfigFile(name string) sourceLayer {
	l := sourceLayer{sourceConfigPrefix + name, map[string]string{}}
	if name == "" {
		return l
	}
	data, err := textfile.Read(name, maxFileBytes)
	if err != nil {
		s.addProblem("--config", "%w", err)
		return l
	}
	if parse.Trim(string(data)) == "" {
		s.addWarning(name, "the file is empty")
	}
	earlierProblems := len(s.Problems)
	all, err := parseEnvFile(string(data))
	if err != nil {
		s.addProblem(name, "%w", err)
	}
	for i, a := range all {
		suggestion := suggestName(envPrefix+"_"+a.name, s.variableNames())
		switch {
		case hasEnvPrefix(a.name):
			if earlier := l.values[a.name]; earlier != "" && earlier != a.value {
				s.addWarning(name, "line %d: %s overrides an earlier line", a.line, a.name)
			}
			l.values[a.name] = a.value
		case i > 0 && all[i-1].name == "HOLDFAST_PEERS" && all[i-1].line == a.line-1: // a truncated peer list would split the cluster
			s.addProblem(name, "line %d: not a setting; to continue HOLDFAST_PEERS over several lines, put its value in quotes", a.line)
		case suggestion != "":
			s.addProblem(name, "line %d: unknown setting; %s", a.line, s.advise(envPrefix+"_"+a.name, suggestion))
		case upperCaseNamePattern.MatchString(a.name):
			s.addWarning(name, "line %d: ignored, because its name does not start with HOLDFAST_", a.line)
		default:
			s.addProblem(name, "line %d: %w", a.line, errNotAssignment)
		}
	}
	if err := parse.ConfigFile.Mismatch(name, data); err != nil && len(s.Problems) > earlierProblems {
		s.Problems = s.Problems[:earlierProblems]
		s.addProblem("--config", "%w", err)
	}
	return l
}

var errNotAssignment = errors.New("expected HOLDFAST_NAME=value")

func parseEnvFile(text string) (all []assignment, err error) {
	lines := strings.Split(text, "\n")
	for i := 0; i < len(lines); i++ {
		line := parse.Trim(lines[i])
		if line == "" || line[0] == '#' || line[0] == ';' {
			continue
		}
		name, value, found := strings.Cut(line, "=")
		a := assignment{line: i + 1, name: assignedVariableName(name)}
		if !found || !variableNamePattern.MatchString(a.name) {
			return nil, fmt.Errorf("line %d: %w", a.line, errNotAssignment)
		}
		if !utf8.ValidString(line) {
			return nil, fmt.Errorf("line %d: not UTF-8", a.line)
		}
		if quote := openingQuote(value); quote != "" && strings.Count(value, quote) == 1 {
			more := 1 + slices.IndexFunc(lines[i+1:], func(l string) bool { return strings.Contains(l, quote) })
			value += "\n" + strings.Join(lines[i+1:i+1+more], "\n")
			i += more
		}
		if a.value, err = unquote(a.name, value); err != nil {
			return nil, fmt.Errorf("line %d: %w", a.line, err)
		}
		all = append(all, a)
	}
	return all, nil
}

func openingQuote(text string) string {
	text = parse.Trim(text)
	if text != "" && (text[0] == '"' || text[0] == '\'') {
		return text[:1]
	}
	return ""
}

// unquote returns the value on the right side of an assignment.
func unquote(name, text string) (string, error) {
	value, quote := inlineCommentPattern.ReplaceAllString(text, ""), openingQuote(text)
	switch {
	case quote != "":
		inside, rest, closed := strings.Cut(parse.Trim(text)[1:], quote)
		if !closed || parse.Trim(inlineCommentPattern.ReplaceAllString(rest, "")) != "" {
			return "", errors.New("unbalanced quotes")
		}
		value = inside
	case strings.IndexAny(parse.Trim(value), "“”„‘’") == 0:
		return "", errors.New("typographic quotes; use plain ones")
	case value != text && (name == "HOLDFAST_CLUSTER_SECRET" || (name == "HOLDFAST_AUTH_TOKEN" && parse.Trim(value) == "")):
		return "", errors.New("# could start a comment or be part of the secret; put the secret in quotes")
	}
	if embeddedSettingPattern.MatchString(value) {
		return "", errors.New("two settings run together; put each on its own line")
	}
	if quote != "'" && hasEnvPrefix(name) && expansionPattern.MatchString(filepath.ToSlash(value)) { // on Windows, a backslash escapes nothing
		return "", errors.New("variables and backslashes are not expanded; write the value itself, or put it in single quotes")
	}
	return parse.Trim(value), nil
}
