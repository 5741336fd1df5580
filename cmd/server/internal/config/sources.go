package config

import (
	"errors"
	"os"
	"reflect"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"holdfast/internal/parse"
)

// Sources is what the command line and the system add to the environment. The zero value adds nothing.
type Sources struct {
	Memory int64 // the process's memory limit in bytes; 0 if there is none

	file  string
	flags map[string]string // by variable name
}

// File returns the value of --config, if any.
func (src *Sources) File() string { return src.file }

// layer is the values that one source sets, by variable name. An empty value is the same as none.
type layer struct {
	source string
	values map[string]string
}

const environment = "environment"

// AddFlags defines --config and a flag for every setting. A secret has only its -file flag, because other users of the
// machine can read a command line.
func (src *Sources) AddFlags(fs *pflag.FlagSet) {
	src.flags = map[string]string{}
	fs.Var(flagValue{"file", func(text string) error {
		if src.file != "" {
			return errors.New("only one file can be given")
		}
		src.file = text
		return nil
	}}, "config", "Read settings from a file of HOLDFAST_NAME=value lines")

	for _, one := range settingsOf(&Config{}) {
		desc := one.field.Tag.Get("desc")
		if !one.isSecret() {
			src.addFlag(fs, one.name, one.kind(), desc).DefValue = one.field.Tag.Get("default")
		}
		if one.allowsFile() {
			src.addFlag(fs, one.name+"_FILE", "file", desc+", read from a file")
		}
	}
}

func (src *Sources) addFlag(fs *pflag.FlagSet, variable, kind, desc string) *pflag.Flag {
	name := strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(variable, prefix+"_"), "_", "-"))
	f := fs.VarPF(flagValue{kind, func(text string) error {
		if earlier := src.flags[variable]; kind == "list" && earlier != "" {
			text = earlier + "," + text
		}
		src.flags[variable] = text
		return nil
	}}, name, "", desc)
	if kind == "bool" {
		f.NoOptDefVal = "true"
	}
	return f
}

// kind names the setting's value in --help.
func (s *setting) kind() string {
	switch s.value.Interface().(type) {
	case choice:
		choices := parse.List(s.allowed())
		if slices.Contains(choices, "true") {
			return "bool"
		}
		return strings.Join(choices, "|")
	case nativeAddr, httpAddr, reachAddr:
		return "address"
	case nodeName:
		return "name"
	}
	if s.value.Kind() == reflect.Slice {
		return "list"
	}
	return s.field.Type.Name()
}

// flagValue only collects text, so that Load validates all sources alike.
type flagValue struct {
	kind  string
	store func(string) error
}

func (v flagValue) Type() string   { return v.kind }
func (v flagValue) String() string { return "" }

// Set refuses what an unset shell variable leaves behind: nothing, or the next flag.
func (v flagValue) Set(text string) error {
	if text = parse.Trim(text); text == "" || strings.HasPrefix(text, "--") {
		return errors.New("the value is missing")
	}
	return v.store(text)
}

// readEnvironment returns the HOLDFAST_ variables. Tools that load env files pass byte order marks, carriage returns and
// spaces through, in names as well as values, so it also cleans them in the process's environment, where envconfig looks.
func (s *Settings) readEnvironment() layer {
	values := map[string]string{}
	for _, pair := range os.Environ() {
		rawName, raw, _ := strings.Cut(pair, "=")
		name, value := variableName(rawName), parse.Trim(raw)
		if !hasPrefix(name) {
			continue
		}
		_ = os.Unsetenv(rawName) // neither this nor Setenv fails for what Environ returned
		switch {
		case value == "" && name == "HOLDFAST_AUTH_TOKEN" && strings.Trim(raw, "\r") != "":
			s.problem(name, "is only white space; set a token, or unset it to run without authentication")
		case value == "": // as HOLDFAST_X=${X} in a Compose file leaves it
		case values[name] != "" && values[name] != value:
			s.problem(name, "is set twice, once with invisible characters in its name")
		default:
			values[name] = value
		}
	}
	for name, value := range values {
		_ = os.Setenv(name, value)
	}
	return layer{environment, values}
}

// variableName returns the name on the left side of an assignment.
func variableName(text string) string {
	return parse.Trim(strings.TrimPrefix(parse.Trim(text), "export "))
}

// hasPrefix ignores letter case, so that a lower-case name is reported as a typo.
func hasPrefix(name string) bool { return strings.HasPrefix(strings.ToUpper(name), prefix+"_") }
