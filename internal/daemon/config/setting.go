package config

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"strings"

	"github.com/kelseyhightower/envconfig"

	"holdfast/internal/base/parse"
	"holdfast/internal/base/textfile"
)

// maxValueBytes limits the size of a file named by a NAME_FILE variable. The longest value is two
// secrets of 1,024 characters.
const maxValueBytes = 4096

// setting is one field of Config.
type setting struct {
	name    string // variable name, such as HOLDFAST_DATA_DIR
	field   reflect.StructField
	value   reflect.Value
	rawText string // the value as given; empty for a default
	source  string // such as "default", "flag" or "file PATH"
	file    string // the value of NAME_FILE, if the setting was read from there
	valid   bool
}

// settingsOf lists the fields of c under the names that envconfig gives them.
func settingsOf(c *Config) (all []*setting) {
	var names strings.Builder
	if err := envconfig.Usagef(envPrefix, c, &names, "{{range .}}{{usage_key .}} {{end}}"); err != nil {
		panic(err) // a bug in Config or the template; no input can cause it
	}
	v := reflect.ValueOf(c).Elem()
	for i, name := range strings.Fields(names.String()) {
		all = append(all, &setting{name: name, field: v.Type().Field(i), value: v.Field(i), source: "default"})
	}
	return all
}

func (s *setting) allowsFile() bool { return s.field.Tag.Get("file") != "" }

func (s *setting) isSecret() bool {
	return s.field.Type == reflect.TypeFor[secret]() || s.field.Type == reflect.TypeFor[secrets]()
}

// load takes the value from the first layer that has NAME or NAME_FILE, or else from the default.
func (s *setting) load(layers []sourceLayer) error {
	for _, l := range layers {
		text, file := l.values[s.name], ""
		if s.allowsFile() {
			file = l.values[s.name+"_FILE"]
		}
		switch {
		case text != "" && file != "":
			return fmt.Errorf("is set together with %s_FILE; set only one of them", s.name)
		case file != "":
			return s.loadFile(file)
		case text == "":
			continue
		}
		s.rawText, s.source = text, l.source
		if l.source != sourceEnvironment {
			return s.validate(decodeValue(s.value.Addr().Interface(), text))
		}
		break
	}
	// envconfig stops at the first error in a struct, so each field gets a struct of its own.
	wrapper := reflect.New(reflect.StructOf([]reflect.StructField{s.field}))
	err := envconfig.Process(envPrefix, wrapper.Interface())
	if wrapped, ok := errors.AsType[*envconfig.ParseError](err); ok {
		err = wrapped.Err // the wrapper quotes the value, which may be a secret
	}
	s.value.Set(wrapper.Elem().Field(0))
	return s.validate(err)
}

func (s *setting) loadFile(file string) error {
	if err := parse.CheckSecretPath(file); err != nil && s.isSecret() {
		s.source, s.file = "file", file
		return fmt.Errorf("read %s_FILE: %w", s.name, err)
	}
	s.source, s.file = "file "+file, file
	data, err := textfile.Read(file, maxValueBytes)
	if err != nil {
		return fmt.Errorf("read %s_FILE: %w", s.name, err)
	}
	s.rawText = parse.Trim(string(data))
	if s.rawText == "" {
		return fmt.Errorf("read %s_FILE: %s is empty", s.name, file)
	}
	if err = s.validate(decodeValue(s.value.Addr().Interface(), s.rawText)); err != nil {
		err = fmt.Errorf("in %s: %w", file, err)
	}
	// A tokens file of one line is a valid secret, but is not kept secret.
	if s.isSecret() && (err != nil || parse.KindOf(data) == parse.TokensFile) {
		return cmp.Or(parse.SecretFile.Mismatch(file, data), err)
	}
	return err
}

// decodeValue parses text into target, which points to one of this package's value types.
func decodeValue(target any, text string) error { return target.(envconfig.Decoder).Decode(text) }

var addressFormPattern = regexp.MustCompile(`(?i)host|address|URL`)

// validate checks the decoded value against the field's tags; err is the result of decoding. The
// returned error lists the allowed values, and never contains a secret.
func (s *setting) validate(err error) error {
	if strings.HasPrefix(s.name, "HOLDFAST_TLS_") && strings.Contains(s.rawText, "-----BEGIN ") { // it may be a private key
		return errors.New("holds PEM text; put that in a file, and give the file's path")
	}
	if s.rawText != "" && (s.name == "HOLDFAST_TOKENS_FILE" || s.name == "HOLDFAST_TLS_KEY") {
		return cmp.Or(err, parse.CheckSecretPath(s.rawText))
	}
	if choices := s.field.Tag.Get("oneof"); choices != "" {
		word, err := parse.Choice(s.value.String(), parse.List(choices)...)
		if err != nil {
			return fmt.Errorf("%q %w", s.rawText, err)
		}
		s.value.SetString(word)
	}
	if low, high, ok := strings.Cut(s.field.Tag.Get("range"), ".."); ok && err == nil {
		if n := s.value.Int(); n < s.parseBound(low) || n > s.parseBound(high) {
			err = parse.ErrRange
		}
	}
	switch {
	case err == nil:
		return nil
	case s.isSecret():
		return fmt.Errorf("its value %w; allowed: %s", err, s.allowedValues())
	case strings.Contains(s.rawText, "@") && addressFormPattern.MatchString(s.allowedValues()):
		return fmt.Errorf("its value %w; allowed: %s", parse.ErrLogin, s.allowedValues())
	}
	return fmt.Errorf("%q %w; allowed: %s", s.rawText, err, s.allowedValues())
}

// parseBound parses one bound of the range tag as a value of the field's type.
func (s *setting) parseBound(text string) int64 {
	v := reflect.New(s.field.Type)
	if err := decodeValue(v.Interface(), text); err != nil {
		panic(fmt.Sprintf("range of %s: %v", s.name, err))
	}
	return v.Elem().Int()
}

// allowedValues describes the allowed values. A field has exactly one of the tags range, oneof and
// form.
func (s *setting) allowedValues() string {
	tag := s.field.Tag
	if low, high, isRange := strings.Cut(tag.Get("range"), ".."); isRange && low == high {
		return low
	}
	return strings.Replace(tag.Get("range"), "..", " to ", 1) + tag.Get("oneof") + tag.Get("form")
}
