package textfile

import "testing"

func TestDecode(t *testing.T) {
	for content, want := range map[string]string{
		"":                             "",
		"a":                            "a",
		"\ufeffé\r\n":                  "é\n",
		"a\r\nb\rc":                    "a\nb\nc",
		"\xff\xfe\xe9\x00\r\x00\n\x00": "é\n",
		"\xfe\xff\x00\xe9":             "é",
		"\xff\xfea\x00\n":              "a\ufffd",
		"caf\xe9":                      "caf\xe9", // replacing the byte would make different secrets equal
	} {
		if got := Decode([]byte(content)); got != want {
			t.Errorf("%q: got %q, want %q", content, got, want)
		}
	}
}
