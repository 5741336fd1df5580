package config

import (
	"fmt"
	"reflect"

	"holdfast/internal/auth"
)

// AuthEnabled reports whether clients must present an auth token.
func (c *Config) AuthEnabled() bool { return c.AuthToken != "" || c.TokensFile != "" }

// Tokens returns the valid auth tokens: the named ones in HOLDFAST_TOKENS_FILE, and
// HOLDFAST_AUTH_TOKEN, which grants full access.
func (c *Config) Tokens() (all []auth.Token, err error) {
	if c.TokensFile != "" {
		if all, err = auth.ReadFile(string(c.TokensFile)); err != nil {
			return nil, err
		}
	}
	if c.AuthToken != "" {
		// Replacing this token keeps existing connections open. Otherwise a single shared token
		// could not be rotated without an outage.
		all = append(all, auth.Token{
			Name: auth.SharedTokenName, Hash: auth.HashOf([]byte(c.AuthToken)), Rights: auth.Rights{Scope: auth.Operate}, KeepsCallers: true,
		})
	}
	return all, nil
}

// TokenFile is the result of reading a file with auth tokens.
type TokenFile struct {
	Shared  bool // it is HOLDFAST_AUTH_TOKEN_FILE, not HOLDFAST_TOKENS_FILE
	Tokens  []auth.Token
	Problem string // why the file must not be applied; empty if it can be
}

// ReadTokenFiles reads the files with auth tokens again. Unlike at the start, a tokens file without
// a token is a problem, because a writer may just have truncated it.
func (s *Settings) ReadTokenFiles() (files []TokenFile) {
	add := func(name string, shared bool, tokens []auth.Token, err error) {
		file := TokenFile{Shared: shared, Tokens: tokens}
		if err != nil {
			file.Problem = name + ": " + err.Error()
		}
		files = append(files, file)
	}
	if s.TokensFile != "" {
		tokens, err := auth.ReadFile(string(s.TokensFile))
		if err == nil && len(tokens) == 0 {
			err = fmt.Errorf("%s has no tokens", s.TokensFile)
		}
		add("HOLDFAST_TOKENS_FILE", false, tokens, err)
	}
	if st := *s.lookup("HOLDFAST_AUTH_TOKEN"); st.file != "" {
		var fresh Config
		st.value = reflect.ValueOf(&fresh.AuthToken).Elem()
		err := st.loadFile(st.file)
		tokens, _ := fresh.Tokens() // fails only for a tokens file
		add(st.name, true, tokens, err)
	}
	return files
}
