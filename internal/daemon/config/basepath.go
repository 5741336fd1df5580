package config

import (
	"errors"
	"regexp"
	"strings"
)

// basePath is "" or a URL path with a leading slash and no trailing one.
type basePath string

// basePathPattern matches paths that need no escaping in a URL, a cookie or JSON.
var basePathPattern = regexp.MustCompile(`^(/[\w~-][\w.~-]*)*$`)

func (p *basePath) Decode(text string) error {
	text = strings.TrimSuffix("/"+strings.Trim(text, "/"), "/")
	if !basePathPattern.MatchString(text) {
		return errors.New("is not a URL path of letters, digits and -._~")
	}
	*p = basePath(text)
	return nil
}
