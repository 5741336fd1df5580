package config

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"time"

	"holdfast/internal/auth"
	"holdfast/internal/base/textfile"
)

// singleTokenGrace is how long open connections outlast the replacement of HOLDFAST_AUTH_TOKEN. Only one
// such token is valid at a time, so its clients need that time to get the new one.
const singleTokenGrace = 5 * time.Minute

// AuthEnabled reports whether clients must present an auth token.
func (c *Config) AuthEnabled() bool { return c.AuthToken != "" || c.TokensFile != "" }

// Tokens returns the valid auth tokens: the named ones in HOLDFAST_TOKENS_FILE, and
// HOLDFAST_AUTH_TOKEN, which grants full access.
func (c *Config) Tokens() (all []auth.Token, err error) {
	if c.TokensFile != "" {
		if all, err = auth.ReadFile(string(c.TokensFile), textfile.Decode); err != nil {
			return nil, err
		}
	}
	if c.AuthToken != "" {
		all = append(all, auth.Token{
			Name: auth.SharedTokenName, Hash: auth.HashOf([]byte(c.AuthToken)), Scope: auth.Operate, Grace: singleTokenGrace,
		})
	}
	return all, nil
}

// CheckSingleToken returns an error if HOLDFAST_AUTH_TOKEN is among the tokens, and would give full
// access to a limited one. Clients read the same variable, so a node can inherit a client's token.
func CheckSingleToken(tokens []auth.Token) error {
	i := slices.IndexFunc(tokens, func(t auth.Token) bool { return t.Name == auth.SharedTokenName })
	for _, t := range tokens {
		if i >= 0 && t.Limits(tokens[i].Hash) {
			return fmt.Errorf("the limited token %q is also in HOLDFAST_AUTH_TOKEN or HOLDFAST_AUTH_TOKEN_FILE, "+
				"where it would have full access; unset that variable for the node", t.Name)
		}
	}
	return nil
}

// GeneratedTokenWarning is about a single token that 'holdfast token' seems to have generated.
const GeneratedTokenWarning = "looks like a client's token from 'holdfast token', but this setting gives full access; " +
	"unset it for the node, and list such tokens in HOLDFAST_TOKENS_FILE"

// TokenFile is the result of reading a file with auth tokens.
type TokenFile struct {
	Setting  string // names the file; empty if there is none
	Tokens   []auth.Token
	Problem  string // empty if the file is valid
	Modified time.Time

	LooksGenerated bool // for the file of the single token
}

// ReadTokenFiles reads the tokens file and the file of the single token again.
func (s *Settings) ReadTokenFiles() (named, single TokenFile) {
	if path := string(s.TokensFile); path != "" {
		tokens, err := auth.ReadFile(path, textfile.Decode)
		named = newTokenFile("HOLDFAST_TOKENS_FILE", path, tokens, err)
	}
	if st := *s.lookup("HOLDFAST_AUTH_TOKEN"); st.file != "" {
		var fresh Config
		st.value = reflect.ValueOf(&fresh.AuthToken).Elem()
		err := st.loadFile(st.file)
		tokens, _ := fresh.Tokens() // fails only for a tokens file
		single = newTokenFile("HOLDFAST_AUTH_TOKEN_FILE", st.file, tokens, err)
		single.LooksGenerated = auth.LooksGenerated(string(fresh.AuthToken))
	}
	return named, single
}

func newTokenFile(setting, path string, tokens []auth.Token, err error) TokenFile {
	file := TokenFile{Setting: setting, Tokens: tokens}
	if err != nil {
		file.Problem = err.Error()
	}
	if info, err := os.Stat(path); err == nil {
		file.Modified = info.ModTime()
	}
	return file
}
