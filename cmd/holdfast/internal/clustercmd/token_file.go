package clustercmd

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"holdfast/internal/auth"
	"holdfast/internal/base/parse"
	"holdfast/internal/base/textfile"
)

// linePattern matches a line with any of the endings that textfile.Decode knows.
var linePattern = regexp.MustCompile(`[^\r\n]*(\r\n|\r|\n|$)`)

// checkTokensFile returns an error unless a node accepts content, and it can be edited as UTF-8.
func checkTokensFile(path string, content []byte) error {
	if bytes.IndexByte(content, 0) >= 0 {
		return fmt.Errorf("%s is UTF-16 or binary; save it as UTF-8 first", path)
	}
	if len(content) > auth.MaxFileBytes {
		return fmt.Errorf("%s may have at most %d bytes", path, auth.MaxFileBytes)
	}
	text := []byte(textfile.Decode(content))
	if _, err := auth.Parse(text); err != nil {
		return cmp.Or(parse.TokensFile.Mismatch(path, text), fmt.Errorf("a node would refuse %s: %w", path, err))
	}
	return nil
}

// appendLine appends a line to a tokens file, after a newline if the file does not end with one.
func appendLine(path, line string) error {
	defer lockDirectoryOf(path)()
	content, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	line += "\n"
	if len(content) > 0 && content[len(content)-1] != '\n' {
		line = "\n" + line
	}
	if err := cmp.Or(checkTokensFile(path, content), checkTokensFile(path, append(content, line...))); err != nil {
		return err
	}
	// A configuration file whose settings are all comments is a valid tokens file too.
	if uncommented := bytes.ReplaceAll(content, []byte("#"), nil); len(tokensIn(content)) == 0 && parse.KindOf(uncommented) == parse.ConfigFile {
		return parse.TokensFile.Mismatch(path, uncommented)
	}
	file, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if _, err = file.WriteString(line); err != nil {
		os.Truncate(path, int64(len(content))) // a node would refuse half a line
	}
	return errors.Join(err, file.Close())
}

// tokensIn returns the tokens in all or part of a tokens file, or none if that is invalid.
func tokensIn(content []byte) []auth.Token {
	tokens, _ := auth.Parse([]byte(textfile.Decode(content)))
	return tokens
}

// removeLines removes the tokens with a name from a tokens file.
func removeLines(path, name string) error {
	defer lockDirectoryOf(path)()
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	rest := linePattern.ReplaceAllFunc(content, func(line []byte) []byte {
		if !slices.ContainsFunc(tokensIn(line), func(t auth.Token) bool { return t.Name == name }) {
			return line
		}
		return nil
	})
	if err := checkTokensFile(path, rest); err != nil {
		return cmp.Or(checkTokensFile(path, content), err) // with the line numbers of the unchanged file
	}
	if len(rest) == len(content) {
		return fmt.Errorf("%s has no token with the name %q; --list shows the names", path, name)
	}
	return replaceFile(path, rest)
}

// replaceFile atomically replaces the file at path, or the target of that link, and keeps its mode and owner.
func replaceFile(path string, content []byte) error {
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}
	old, err := os.Stat(path)
	if err != nil {
		return err
	}
	draft, err := os.CreateTemp(filepath.Dir(path), ".tokens-")
	if err != nil {
		return err
	}
	defer os.Remove(draft.Name())
	_, err = draft.Write(content)
	if err = errors.Join(err, copyOwner(draft, old), draft.Chmod(old.Mode()), draft.Sync(), draft.Close()); err != nil {
		return err
	}
	return os.Rename(draft.Name(), path)
}
