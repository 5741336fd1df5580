package parse

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"
)

// checkCases runs parse on each key of cases. The value is the expected result as printed, or "!"
// and a substring of the expected error.
func checkCases[T any](t *testing.T, parse func(string) (T, error), cases map[string]string) {
	t.Helper()
	for text, want := range cases {
		got, err := parse(text)
		if part, fails := strings.CutPrefix(want, "!"); fails {
			if err == nil || !strings.Contains(err.Error(), part) {
				t.Errorf("%q: got %v, %v; want an error with %q", text, got, err, part)
			}
		} else if err != nil || fmt.Sprint(got) != want {
			t.Errorf("%q: got %v, %v; want %s", text, got, err, want)
		}
	}
}

func TestDuration(t *testing.T) {
	const bad = "!is not a duration"
	checkCases(t, Duration, map[string]string{
		"30": "30s", "010": "10s", "0.1": "100ms", ".5": "500ms", "5.": "5s", "0": "0s", "-5": "-5s", "0.0000000001": "1ns",
		"1d": "24h0m0s", "1.5d": "36h0m0s", "1w": "168h0m0s", "5min": "5m0s", "30S": "30s", "250MS": "250ms",
		"1H30M": "1h30m0s", "1 hour 30 minutes": "1h30m0s", "\ufeff 5\u00a0s\r\n": "5s",
		"1M": "!minutes or months", "99999999999h": "!out of range", "15251w": "!out of range", "15250w 2d": "!out of range",
		"": bad, "-": bad, "s": bad, "1h30": bad, "1 000": bad, "1,5s": bad, "1:30": bad, "1y": bad, "NaN": bad, "1.2.3": bad, "0x10": bad,
	})
}

func TestSize(t *testing.T) {
	const bad = "!is not a size"
	checkCases(t, Size, map[string]string{
		"65536": "65536", "010": "10", "7B": "7", "1GB": "1000000000", "1Gi": "1073741824", "1.5GiB": "1610612736",
		" 2 mib ": "2097152", "1.1KiB": "1127", "-1KiB": "-1024",
		"512m": "!512MiB (powers of 1024) or 512MB", "9223372036854775807TiB": "!out of range",
		"": bad, "GiB": bad, "65.536": bad, "1,5GB": bad, "1GB2": bad,
	})
}

func TestBoolAndChoice(t *testing.T) {
	checkCases(t, Bool, map[string]string{
		"Yes": "true", "ON": "true", "1": "true", " True\r": "true", "no": "false", "Off": "false", "0": "false",
		"": "!not a boolean", "2": "!not a boolean",
	})
	checkCases(t, func(s string) (string, error) { return Choice(s, "off", "warn", "readonly") }, map[string]string{
		"WARNING": "warn", " Warn ": "warn", "false": "off", "0": "off", "read-only": "readonly",
		"on": "!is not one of off, warn, readonly", "": "!is not one of",
	})
}

func TestList(t *testing.T) {
	checkCases(t, func(s string) ([]string, error) { return List(s), nil }, map[string]string{
		"a,b,": "[a b]", "\ufeffa, b\r\nc\td": "[a b c d]", " , ": "[]",
	})
}

func TestAddresses(t *testing.T) {
	checkCases(t, func(s string) (string, error) { return Addr(s, NativePort) }, map[string]string{
		"7000": "127.0.0.1:7000", ":7000": "127.0.0.1:7000", "n1": "n1:7620", " tcp://n1:1 ": "n1:1", "10.0.0.1": "10.0.0.1:7620",
		"::1": "[::1]:7620", "[::1]": "[::1]:7620", "[fe80::1%eth0]:1": "[fe80::1%eth0]:1",
		"::1:7620": "!in brackets", "http://n1": "!is a URL", "n1:": "!no port", "65536": "!no port", "a b": "!neither", "": "!is not",
	})
	checkCases(t, func(s string) (string, error) { return ListenAddr(s, HTTPPort) }, map[string]string{
		"7000": "127.0.0.1:7000", ":7000": ":7000", "0.0.0.0": "0.0.0.0:7621", "::": "[::]:7621",
	})
	checkCases(t, func(s string) (string, error) { return URL(s, "https") }, map[string]string{
		"n1": "https://n1:7621", "n1:1/": "https://n1:1", "7631": "https://127.0.0.1:7631", "HTTP://N1/": "http://N1",
		"ftp://n1": "!is not http", "http://": "!is not http", "http://n1/v1": "!more than", "http://n1:99999": "!no port",
	})
}

// No input panics, Go's duration notation keeps its meaning, and results are in canonical form.
func FuzzValues(f *testing.F) {
	for _, seed := range []string{"1h30m", "1.5 GiB", "[::1]:7620", "http://n1/"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		d, err := Duration(text)
		if want, stdErr := time.ParseDuration(text); stdErr == nil && (err != nil || d != want) {
			t.Errorf("duration %v, %v; want %v", d, err, want)
		}
		if n, err := Size(text); err == nil {
			if again, err := Size(fmt.Sprint(n)); err != nil || again != n {
				t.Errorf("size %d reads back as %d, %v", n, again, err)
			}
		}
		if addr, err := Addr(text, NativePort); err == nil {
			if _, _, err := net.SplitHostPort(addr); err != nil {
				t.Error(err)
			}
		}
		if u, err := URL(text, "http"); err == nil && !strings.HasPrefix(u, "http") {
			t.Errorf("URL %q", u)
		}
	})
}
