package config

import (
	"fmt"
	"slices"
)

const prefix = "HOLDFAST"

// Settings is a Config with the source of each value and everything that is wrong with it.
type Settings struct {
	Config
	Problems []string // if there is any, the configuration must not be used
	Warnings []string
	Lowered  []string // NAME=VALUE of each default that was lowered to fit the memory limit

	sources Sources
	all     []*setting // in the order of Config's fields
}

// Load reads the settings from flags, the environment and the configuration file, in that order of precedence. It reports
// every problem, not only the first.
func Load(sources Sources) *Settings {
	s := &Settings{sources: sources}
	s.all = settingsOf(&s.Config)
	layers := []layer{{"flag", sources.flags}, s.readEnvironment(), s.readFile(sources.file)}
	for _, l := range layers {
		s.checkNames(l)
	}
	for _, one := range s.all {
		err := one.load(layers)
		if one.valid = err == nil; err != nil {
			s.problem(one.name, "%w", err)
		}
	}
	s.derive()
	s.checkRelations()
	return s
}

// Reload reads the same sources again. It also returns the changed settings that take effect only after a restart.
func (s *Settings) Reload() (fresh *Settings, needRestart []string) {
	fresh = Load(s.sources)
	for i, one := range s.all {
		reloadable := one.allowsFile()
		if one.name == "HOLDFAST_AUTH_TOKEN" || one.name == "HOLDFAST_TOKENS_FILE" {
			reloadable = s.AuthEnabled() == fresh.AuthEnabled()
		}
		if !reloadable && one.shown() != fresh.all[i].shown() {
			needRestart = append(needRestart, one.name)
		}
	}
	return fresh, needRestart
}

// Valid reports whether each of the named settings has a usable value.
func (s *Settings) Valid(names ...string) bool {
	return !slices.ContainsFunc(names, func(name string) bool { return !s.named(name).valid })
}

// Given reports whether the named setting was set explicitly.
func (s *Settings) Given(name string) bool { return s.named(name).text != "" }

func (s *Settings) named(name string) *setting {
	return s.all[slices.IndexFunc(s.all, func(one *setting) bool { return one.name == name })]
}

func (s *Settings) problem(name, format string, args ...any) {
	s.Problems = append(s.Problems, name+": "+fmt.Errorf(format, args...).Error())
}

func (s *Settings) warn(name, format string, args ...any) {
	s.Warnings = append(s.Warnings, name+": "+fmt.Sprintf(format, args...))
}
