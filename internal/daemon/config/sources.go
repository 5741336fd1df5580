package config

import (
	"errors"
	"os"
	"reflect"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"holdfast/internal/base/envfile"
	"holdfast/internal/base/parse"
)

// Sources holds the inputs of Load other than the environment: flags, the --config file and
// facts about the process. The zero value has none.
type Sources struct {
	Memory     int64 // the process's memory limit in bytes; 0 if there is none
	Systemd    bool  // the process is a systemd service
	PrivateTmp bool  // its temporary directories are emptied when it stops

	ServiceFile string // the settings file of holdfastd.service, if the process is that service or checks it

	reloading  bool // for a node that is already running
	configFile string
	flags      map[string]string // flag values by variable name
}

// File returns the value of --config, if any.
func (src *Sources) File() string { return src.configFile }

// sourceLayer holds the values from one source, by variable name. An empty value counts as unset.
type sourceLayer struct {
	source string
	values map[string]string
}

// imageDefaults returns the listen addresses of the container image, where loopback would reach no
// client. The image does not set them in its environment, which would override a configuration file.
func imageDefaults() sourceLayer {
	if os.Getenv("_HOLDFAST_IMAGE") == "" {
		return sourceLayer{}
	}
	return sourceLayer{"image", map[string]string{"HOLDFAST_NATIVE_ADDR": ":7620", "HOLDFAST_HTTP_ADDR": ":7621"}}
}

const (
	sourceEnvironment  = "environment"
	sourceConfigPrefix = "config "
)

// AddFlags defines --config and a flag for every setting. A secret has only its -file flag, because other users of the
// machine can read a command line.
func (src *Sources) AddFlags(fs *pflag.FlagSet) {
	src.flags = map[string]string{}
	fs.Var(flagValue{"file", func(text string) error {
		if src.configFile != "" {
			return errors.New("only one file can be given")
		}
		src.configFile = text
		return nil
	}}, "config", "Read settings from a file of HOLDFAST_NAME=value lines")

	for _, st := range settingsOf(&Config{}) {
		desc := st.field.Tag.Get("desc")
		if !st.isSecret() {
			src.addFlag(fs, st.name, st.flagType(), desc).DefValue = st.field.Tag.Get("default")
		}
		if st.allowsFile() {
			src.addFlag(fs, st.name+"_FILE", "file", desc+", read from a file")
		}
	}
	src.addFlag(fs, autoReloadVar, "bool", "").Hidden = true
}

func (src *Sources) addFlag(fs *pflag.FlagSet, variable, kind, desc string) *pflag.Flag {
	f := fs.VarPF(flagValue{kind, func(text string) error {
		if earlier := src.flags[variable]; kind == "list" && earlier != "" {
			text = earlier + "," + text
		}
		src.flags[variable] = text
		return nil
	}}, flagForVariable(variable), "", desc)
	if kind == "bool" {
		f.NoOptDefVal = "true"
	}
	return f
}

// flagForVariable returns the flag for a variable: data-dir for HOLDFAST_DATA_DIR.
func flagForVariable(variable string) string {
	return strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(variable, envPrefix+"_"), "_", "-"))
}

// flagType returns the name of the value's type, as --help shows it.
func (s *setting) flagType() string {
	switch s.value.Interface().(type) {
	case choice:
		choices := parse.List(s.allowedValues())
		if slices.Contains(choices, "true") {
			return "bool"
		}
		return strings.Join(choices, "|")
	case nativeAddr, httpAddr, advertisedAddr:
		return "address"
	case nodeName:
		return "name"
	}
	if s.value.Kind() == reflect.Slice {
		return "list"
	}
	return s.field.Type.Name()
}

// flagValue is a pflag.Value that only collects text, so that Load validates all sources alike.
type flagValue struct {
	typeName string
	store    func(string) error
}

func (v flagValue) Type() string   { return v.typeName }
func (v flagValue) String() string { return "" }

// Set rejects an empty value or the next flag as a value. Both result from an unset shell variable.
func (v flagValue) Set(text string) error {
	text = parse.Trim(text)
	if text == "" || strings.HasPrefix(text, "--") {
		return errors.New("the value is missing")
	}
	return v.store(text)
}

// readEnvironment returns the HOLDFAST_ variables. Tools that load env files pass byte order marks, carriage returns and
// spaces through, in names as well as values, so it also cleans them in the process's environment, where envconfig looks.
func (s *Settings) readEnvironment() sourceLayer {
	values := map[string]string{}
	for _, pair := range os.Environ() {
		rawName, raw, _ := strings.Cut(pair, "=")
		name, value := envfile.VariableName(rawName), parse.Trim(raw)
		if !envfile.HasPrefix(name) {
			continue
		}
		if onWindows { // where the case of a name does not matter
			name = strings.ToUpper(name)
		}
		_ = os.Unsetenv(rawName) // Unsetenv and Setenv cannot fail for names from Environ
		switch {
		case value == "" && name == "HOLDFAST_AUTH_TOKEN" && strings.Trim(raw, "\r") != "":
			s.addProblem(name, "is only white space; set a token, or unset it to run without authentication")
		case value == "": // unset, as with HOLDFAST_X=${X} in a Compose file
		case values[name] != "" && values[name] != value:
			s.addProblem(name, "is set twice, once with invisible characters in its name")
		default:
			values[name] = value
		}
	}
	for name, value := range values {
		_ = os.Setenv(name, value)
	}
	return sourceLayer{sourceEnvironment, values}
}

// checkOverrides warns if the environment replaces a credential of the configuration file. Clients
// read most of these variables too, so the value may be meant for one of them.
func (s *Settings) checkOverrides(env, file sourceLayer) {
	for _, st := range s.settings {
		if !st.isSecret() && st.name != "HOLDFAST_TOKENS_FILE" && !strings.HasPrefix(st.name, "HOLDFAST_TLS_") {
			continue
		}
		in := func(l sourceLayer) [2]string { return [2]string{l.values[st.name], l.values[st.name+"_FILE"]} }
		var unset [2]string
		if in(sourceLayer{values: s.sources.flags}) == unset && in(env) != unset && in(file) != unset && in(env) != in(file) {
			s.addWarning(st.name, "the environment overrides the value in %s; unset the variable to use that value", s.sources.configFile)
		}
	}
}
