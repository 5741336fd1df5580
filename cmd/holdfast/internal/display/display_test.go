package display

import (
	"encoding/json"
	"strings"
	"testing"
)

// Untrusted text can neither control the terminal nor contain invisible characters.
func TestDisplayText(t *testing.T) {
	for text, want := range map[string]string{
		"job":                             "job",
		"a b":                             "a b",
		"東京/שלום/é":                       "東京/שלום/é",
		"e\u0301":                         "e\u0301",
		"":                                `""`,
		" job":                            `" job"`,
		`"job"`:                           `"\"job\""`,
		"\x1b[2J":                         `"\x1b[2J"`,
		"a\rb\u009b31m":                   `"a\rb\u009b31m"`,
		"exe\u202egpj":                    `"exe\u202egpj"`,
		"a\u200bb\u2066c\ufeff":           `"a\u200bb\u2066c\ufeff"`,
		"a\xff":                           `"a\xff"`,
		"z\u0301\u0301\u0301\u0301\u0301": `"z\u0301\u0301\u0301\u0301\u0301"`,
	} {
		if got := Text(text); got != want {
			t.Errorf("%q: %s; want %s", text, got, want)
		}
	}
}

// Escaping removes terminal control characters without changing the JSON value.
func TestWriteJSONIsPrintable(t *testing.T) {
	const text = "\x1b\u009b\u202e\u200b\U000e0041 東京 <&>"
	var out strings.Builder
	if err := WriteJSON(&out, json.RawMessage(`{"key":"`+strings.ReplaceAll(text, "\x1b", `\u001b`)+`"}`)); err != nil {
		t.Fatal(err)
	}
	if want := "{\n  \"key\": \"\\u001b\\u009b\\u202e\\u200b\\udb40\\udc41 東京 <&>\"\n}\n"; out.String() != want {
		t.Errorf("%s; want %s", out.String(), want)
	}
	var back struct{ Key string }
	if err := json.Unmarshal([]byte(out.String()), &back); err != nil || back.Key != text {
		t.Errorf("%q, %v; want %q", back.Key, err, text)
	}
}

func TestFormatSeconds(t *testing.T) {
	for seconds, want := range map[float64]string{
		0: "0s", 0.0304: "30ms", 9.99: "9.9s", 59.9: "59s", 61: "1m1s", 3600: "1h", 172800: "2d",
	} {
		if got := FormatSeconds(seconds); got != want {
			t.Errorf("%v: %s; want %s", seconds, got, want)
		}
	}
}

// A wide character takes two columns, and one long key does not widen the column for all rows.
func TestTableWriter(t *testing.T) {
	var out strings.Builder
	table := TableWriter{Out: &out}
	table.Write([]string{"KEY", "N"}, []string{"東京", "1"}, []string{strings.Repeat("x", 50), "2"}, []string{"a", "3"})
	want := "KEY" + strings.Repeat(" ", 39) + "N\n東京" + strings.Repeat(" ", 38) + "1\n" + strings.Repeat("x", 50) + "  2\na" + strings.Repeat(" ", 41) + "3\n"
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", out.String(), want)
	}
}
