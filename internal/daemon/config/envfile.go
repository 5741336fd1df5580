package config

import (
	"regexp"

	"holdfast/internal/base/envfile"
	"holdfast/internal/base/parse"
)

const maxFileBytes = 1 << 20

var upperCaseNamePattern = regexp.MustCompile(`^[A-Z_][A-Z0-9_]*$`)

// readConfigFile returns the settings in the --config file, if one is given.
func (s *Settings) readConfigFile(name string) sourceLayer {
	l := sourceLayer{sourceConfigPrefix + name, map[string]string{}}
	if name == "" {
		return l
	}
	data, err := s.sources.readFile(name)
	if err != nil {
		s.addProblem("--config", "%w", err)
		s.fileUnread = true
		return l
	}
	if parse.Trim(string(data)) == "" {
		s.addWarning(name, "the file is empty")
	}
	earlierProblems := len(s.Problems)
	all, err := envfile.Parse(string(data))
	if err != nil {
		s.addProblem(name, "%w", err)
	}
	for i, a := range all {
		suggestion := suggestName(envPrefix+"_"+a.Name, s.variableNames())
		switch {
		case envfile.HasPrefix(a.Name):
			if earlier := l.values[a.Name]; earlier != "" && earlier != a.Value {
				s.addWarning(name, "line %d: %s overrides an earlier line", a.Line, a.Name)
			}
			l.values[a.Name] = a.Value
		case i > 0 && all[i-1].Name == "HOLDFAST_PEERS" && all[i-1].Line == a.Line-1: // a truncated peer list would split the cluster
			s.addProblem(name, "line %d: not a setting; to continue HOLDFAST_PEERS over several lines, put its value in quotes", a.Line)
		case suggestion != "":
			s.addProblem(name, "line %d: unknown setting; %s", a.Line, s.advise(envPrefix+"_"+a.Name, suggestion))
		case s.sources.isServiceFile(name): // checkServiceFile reports it
		case upperCaseNamePattern.MatchString(a.Name):
			s.addWarning(name, "line %d: ignored, because its name does not start with HOLDFAST_", a.Line)
		default:
			s.addProblem(name, "line %d: %w", a.Line, envfile.ErrNotAssignment)
		}
	}
	if err := parse.ConfigFile.Mismatch(name, data); err != nil && len(s.Problems) > earlierProblems {
		s.Problems = s.Problems[:earlierProblems]
		s.addProblem("--config", "%w", err)
	}
	return l
}
