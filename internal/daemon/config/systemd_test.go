package config

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func systemdFileError(name string) error {
	file, err := ReadSystemdFile(name)
	return cmp.Or(err, file.Problem)
}

func TestCheckSystemdFile(t *testing.T) {
	const token = "HOLDFAST_AUTH_TOKEN=only-for-this-test\n"
	file := filepath.Join(t.TempDir(), "env")
	if err := systemdFileError(file); err != nil {
		t.Errorf("a missing file: %v", err)
	}
	if systemdFileError(filepath.Dir(file)) == nil {
		t.Error("a directory was accepted")
	}
	for _, c := range []struct{ content, want string }{
		{"", ""},
		{token + "GOMEMLIMIT=1GiB\nhttps_proxy=\nHOLDFAST_JOURNAL=", ""},
		{"# it's\n; export A=\"\n#" + token + "\n \t\n" + token, ""},
		{"\tHOLDFAST_DATA_DIR = /é \r\n\r\n" + token, ""},
		{"\ufeff# a=b\n" + token, ""},
		{"\ufeff\r\n" + token, ""},
		{"# Latin-1: \xe9\n" + token, ""},
		{"HOLDFAST_PEERS=\"\n  n-1=a,\n  n-2=b\n\"\n" + token, ""},
		{"HOLDFAST_PEERS='a,\n b'\n" + token, ""},
		{"HOLDFAST_PEERS=n-1=a,\\\n  n-2=b\n" + token, ""},
		{"#HOLDFAST_PEERS=a,\\\n#  b\n" + token, ""},
		{"A=it's\nB=\"a\\\"$b\"\nC='\\'\nD=a\\\\\n" + token, ""},
		{token + "A=\"open\n", ""},
		{"SSL_CERT_FILE=/ca.crt\nSENTRY_AUTH_TOKEN=a\nNODE=n1\n", ""},

		{"export " + token, "line 1: systemd would ignore this line"},
		{"A='\n'\n\n  export\t" + token, "line 4: systemd would ignore this line"},
		{token + "export GOMEMLIMIT=1GiB", "line 2: systemd would ignore this line"},
		{"HOLDFAST_AUTH_TOKEN: only-for-this-test\n", "line 1: systemd would ignore this line"},
		{"HOLDFAST_AUTH_TOKEN=\nonly-for-this-test\n", "line 2: systemd would ignore this line"},
		{"HOLDFAST-AUTH-TOKEN=only-for-this-test\n", "line 1: systemd would ignore this line"},
		{"\u00a0" + token, "line 1: systemd would ignore this line"},
		{"\ufeff" + token, "without a byte order mark"},
		{"\xff\xfeH\x00=\x00", "line 1: systemd would ignore the file"},
		{"#\x00\n" + token, "line 1: systemd would ignore the file"},
		{token + "A=\xe9\n", "line 2: systemd would ignore the file"},
		{token + "A=\uffff\n", "line 2: systemd would ignore the file"},
		{"# C:\\\n" + token, "line 1: systemd would continue this comment"},
		{"A=\"open\n" + token, "line 1: systemd would read another setting"},
		{"A=b\\\n" + token, "line 1: systemd would read another setting"},
		{"GOMEMLIMIT=1GiB " + token, "line 1: systemd would read another setting"},
		{"HOLDFAST_NODE=n1" + token, "line 1: systemd would read another setting"},
		{"AUTH_TOKEN=only-for-this-test\n", "line 1: unknown setting; did you mean HOLDFAST_AUTH_TOKEN?"},
		{"HOLDFST_AUTH_TOKEN_FILE = /token\n", "did you mean HOLDFAST_AUTH_TOKEN_FILE?"},
		{"HOLD_FAST_TOKENS_FILE=/tokens\n", "did you mean HOLDFAST_TOKENS_FILE?"},
	} {
		if err := os.WriteFile(file, []byte(c.content), 0o600); err != nil {
			t.Fatal(err)
		}
		got := ""
		if err := systemdFileError(file); err != nil {
			got = err.Error()
		}
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) || strings.Contains(got, "only-for-this-test") {
			t.Errorf("%q: got %q, want %q", c.content, got, c.want)
		}
	}
}

// A dangling symlink is an error: its target may be on a volume that is not mounted yet, and the
// node would start without those settings.
func TestCheckSystemdFileThatIsALink(t *testing.T) {
	for target, accepted := range map[string]bool{os.DevNull: true, "not-mounted/env": false} {
		link := filepath.Join(t.TempDir(), "env")
		if err := os.Symlink(target, link); err != nil {
			t.Fatal(err)
		}
		if err := systemdFileError(link); (err == nil) != accepted {
			t.Errorf("a link to %s: error %v", target, err)
		}
	}
}

// The cases follow the parser in systemd's src/basic/env-file.c.
func TestSystemdValues(t *testing.T) {
	for written, want := range map[string]string{
		"":                  "",
		"  a b \t":          "a b",
		"a\r":               "a",
		"a # b":             "a # b",
		`a\ `:               "a ",
		`a\$b\\`:            `a$b\`,
		"a,\\\n b":          "a, b",
		`a"b"`:              `a"b"`,
		`'a\' "b" c'd'`:     `a\bc'd'`,
		`"a\"\$\n\\" # b`:   `a"$\n\# b`,
		"\"a\\\nb\nc\"":     "ab\nc",
		"first\nA = second": "second",
	} {
		got := map[string]string{}
		for _, entry := range systemdEntryPattern.FindAllStringSubmatch("A="+written+"\nB=b", -1) {
			got[strings.TrimSpace(entry[2])] = unquoteSystemd(strings.TrimLeft(strings.TrimPrefix(entry[3], "="), " \t"))
		}
		if len(got) != 2 || got["A"] != want {
			t.Errorf("%q: got %q, want %q", written, got, want)
		}
	}
}
