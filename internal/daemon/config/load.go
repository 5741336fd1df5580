package config

import (
	"fmt"
	"slices"
)

const envPrefix = "HOLDFAST"

// Settings is a Config with the source of each value, and the problems and warnings found while
// loading it.
type Settings struct {
	Config
	Problems []string // if not empty, the configuration must not be used
	Warnings []string

	StartProblems []string // the warnings of a reload that would be problems at a start

	Lowered []string // NAME=VALUE of each default that was lowered to fit the memory limit

	sources     Sources
	fileUnread  bool       // the --config file could not be read, so no value is known
	inUserState bool       // the data directory is the default one in the user's state directory
	settings    []*setting // in the order of Config's fields
}

// Load reads the settings from flags, the environment and the configuration file, in that order of precedence. It reports
// every problem, not only the first.
func Load(sources Sources) *Settings {
	s := &Settings{sources: sources}
	s.settings = settingsOf(&s.Config)
	layers := []sourceLayer{{"flag", sources.flags}, s.readEnvironment(), s.readConfigFile(sources.configFile), imageDefaults()}
	for _, l := range layers {
		s.checkUnknownNames(l)
	}
	for _, st := range s.settings {
		err := st.load(layers)
		st.valid = err == nil
		if err != nil {
			s.addProblem(st.name, "%w", err)
		}
	}
	for _, l := range layers {
		s.checkClientSettings(l)
	}
	s.checkOverrides(layers[1], layers[2])
	s.checkServiceFile()
	s.deriveDefaults()
	s.checkRelations()
	return s
}

// Reload reads the same sources again. It also returns the changed settings that take effect only after a restart.
func (s *Settings) Reload() (fresh *Settings, needRestart []string) {
	sources := s.sources
	sources.reloading = true
	fresh = Load(sources)
	for i, st := range s.settings {
		reloadable := st.allowsFile()
		if st.name == "HOLDFAST_AUTH_TOKEN" || st.name == "HOLDFAST_TOKENS_FILE" {
			reloadable = s.AuthEnabled() == fresh.AuthEnabled()
		}
		if !reloadable && st.displayValue() != fresh.settings[i].displayValue() {
			needRestart = append(needRestart, st.name)
		}
	}
	return fresh, needRestart
}

// Credentials are the settings for auth tokens, cluster secrets and certificates.
var Credentials = []string{
	"HOLDFAST_AUTH_TOKEN", "HOLDFAST_TOKENS_FILE", "HOLDFAST_CLUSTER_SECRET",
	"HOLDFAST_TLS_CERT", "HOLDFAST_TLS_KEY", "HOLDFAST_TLS_CA", "HOLDFAST_TLS_CLIENT_CA",
}

// MemoryLimit returns the process's memory limit in bytes, or 0.
func (s *Settings) MemoryLimit() int64 { return s.sources.Memory }

// Valid reports whether each of the named settings has a usable value.
func (s *Settings) Valid(names ...string) bool {
	return !s.fileUnread && !slices.ContainsFunc(names, func(name string) bool { return !s.lookup(name).valid })
}

// IsSet reports whether the named setting was set explicitly.
func (s *Settings) IsSet(name string) bool { return s.lookup(name).rawText != "" }

func (s *Settings) lookup(name string) *setting {
	return s.settings[slices.IndexFunc(s.settings, func(st *setting) bool { return st.name == name })]
}

func (s *Settings) addProblem(name, format string, args ...any) {
	s.Problems = append(s.Problems, name+": "+fmt.Errorf(format, args...).Error())
}

func (s *Settings) addWarning(name, format string, args ...any) {
	s.Warnings = append(s.Warnings, name+": "+fmt.Sprintf(format, args...))
}

// refuseAtStart reports a problem that prevents a start. At a reload it is only a warning, because a
// refusal would also keep revocations from applying.
func (s *Settings) refuseAtStart(name, format string, args ...any) {
	if s.sources.reloading {
		s.addWarning(name, format, args...)
		s.StartProblems = append(s.StartProblems, name+": "+fmt.Sprintf(format, args...))
		return
	}
	s.addProblem(name, format, args...)
}
