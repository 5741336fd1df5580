package config

import (
	"errors"
	"regexp"
	"strings"
)

// basePath is "" or a URL path with a leading slash and no trailing one.
type basePath string

// pathSegments need no escaping in a URL, a cookie or JSON.
var pathSegments = regexp.MustCompile(`^(/[\w~-][\w.~-]*)*$`)

func (p *basePath) Decode(text string) error {
	text = strings.TrimSuffix("/"+strings.Trim(text, "/"), "/")
	if !pathSegments.MatchString(text) {
		return errors.New("is not a URL path of letters, digits and -._~")
	}
	*p = basePath(text)
	return nil
}
