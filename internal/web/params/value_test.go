package params

import (
	"encoding/hex"
	"math/big"
	"strconv"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"holdfast/internal/locks"
	"holdfast/internal/web/reply"
)

func TestSeconds(t *testing.T) {
	const ms = time.Millisecond
	tests := []struct {
		text string
		want time.Duration // -1: an error is expected
	}{
		{"0", 0}, {"0.0", 0}, {"0e99999999999", 0}, {"0.000e-5", 0},
		{"1", time.Second}, {"0.1", 100 * ms}, {"0.3", 300 * ms}, {"1.001", 1001 * ms}, {"0.29", 290 * ms},
		{"0.0001", ms}, {"0.0010", ms}, {"0.0010000000000000000000001", 2 * ms}, {"1e-400", ms}, {"5e-324", ms},
		{"1e3", 1000 * time.Second}, {"1E+3", 1000 * time.Second}, {"1.5e1", 15 * time.Second}, {"123456e-3", 123456 * ms},
		{"10000000000e-10", time.Second}, {"0.00000000001e11", time.Second},
		{"1e308", maxDuration}, {"9223372036.853", 9223372036853 * ms}, {"9223372036.854775", maxDuration}, {"9223372036854775807", maxDuration}, {"1e99999999999", maxDuration},
		{strings.Repeat("9", 10000), maxDuration}, {"0." + strings.Repeat("0", 10000) + "1", ms},
		{"-1", -1}, {"-0", -1}, {"", -1}, {".5", 500 * ms}, {"5.", 5 * time.Second}, {"1e", -1}, {"1_0", -1}, {"0x1", -1}, {" 1", time.Second}, {"1 ", time.Second}, {"NaN", -1}, {"Inf", -1}, {"٣", -1},
		{"1m30s", 90 * time.Second}, {"1ms", ms}, {"1ns", ms}, {"1001us", 2 * ms}, {"1.5h", 90 * time.Minute}, {".5s", 500 * ms}, {"2562047h47m16.854s", 9223372036854 * ms},
		{"-5s", -1}, {"5m5", -1}, {"9999999h", -1}, {"5 s", 5 * time.Second}, {"1d", 24 * time.Hour}, {"s", -1},
	}
	for _, test := range tests {
		got, err := Duration(Value{kindText, test.text})
		if err != nil {
			got = -1
		}
		if got != test.want {
			t.Errorf("%.40q: %v, want %v", test.text, got, test.want)
		}
	}
}

// FuzzSeconds compares parseDecimalSeconds with exact rational arithmetic.
func FuzzSeconds(f *testing.F) {
	for _, s := range []string{"0.1", "1e3", "0.0010000001", "9223372036.854775", "123.456e-2", "1e-9"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if !isNumber(text) || text[0] == '-' || len(text) > 60 {
			t.Skip() // TestSeconds covers input that is not a valid number
		}
		if _, exp, found := strings.Cut(strings.ToLower(text), "e"); found {
			if n, err := strconv.Atoi(exp); err != nil || n > 100 || n < -100 {
				t.Skip() // math/big is too slow for such exponents
			}
		}
		got, err := Duration(Value{kindNumber, text})
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		exact, ok := new(big.Rat).SetString(text)
		if !ok {
			t.Fatalf("%s is no number to math/big", text)
		}
		exact.Mul(exact, big.NewRat(1000, 1))
		want, rest := new(big.Int).QuoRem(exact.Num(), exact.Denom(), new(big.Int))
		if rest.Sign() > 0 {
			want.Add(want, big.NewInt(1))
		}
		if limit := big.NewInt(int64(maxDuration / time.Millisecond)); want.Cmp(limit) > 0 {
			want = limit
		}
		if got%time.Millisecond != 0 || want.Cmp(big.NewInt(got.Milliseconds())) != 0 {
			t.Fatalf("%s: %v, want %v ms", text, got, want)
		}
	})
}

// FuzzDuration checks that every non-negative Go duration is accepted, rounded up to a millisecond.
func FuzzDuration(f *testing.F) {
	for _, s := range []string{"1m30s", "1ns", "-1s", "2562047h47m16.854775807s", "1.1µs"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		want, err := time.ParseDuration(text)
		if err != nil || text[0] == '-' {
			return
		}
		got, err := Duration(Value{kindString, text})
		if err != nil || got < want && got != maxDuration || got-want >= time.Millisecond || got%time.Millisecond != 0 {
			t.Fatalf("%q: %v, ParseDuration has %v, %v", text, got, want, err)
		}
	})
}

// FuzzToken checks that Token accepts exactly the decimal forms of a uint64, and the JSON numbers
// that are whole and below 2^53.
func FuzzToken(f *testing.F) {
	for _, s := range []string{
		"0", "9007199254740993", "18446744073709551615", "18446744073709551616", "1e3", "-1", "007", "+1", "1_0", "",
		"4.0", "4.9E14", "4.62417394624512e+14", "4.5", "40e-1", "1e-1", "0.0", "-0.0", "4.", "9007199254740991.0", "9007199254740992.0", "1e20", "1e99",
	} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		trimmed := strings.TrimSpace(text)
		want, stdlibErr := strconv.ParseUint(trimmed, 10, 64)
		ok := stdlibErr == nil
		if !ok && isNumber(trimmed) && trimmed[0] != '-' {
			if _, exp, _ := strings.Cut(strings.ToLower(trimmed), "e"); len(exp) > 4 {
				return // math/big is too slow for such exponents
			}
			exact, _ := new(big.Rat).SetString(trimmed)
			want, ok = exact.Num().Uint64(), exact.IsInt() && exact.Num().BitLen() <= 53
		}
		for _, k := range []valueKind{kindText, kindString, kindNumber} {
			got, err := Token(Value{k, text})
			if (err == nil) != ok || ok && got != locks.Token(want) {
				t.Fatalf("%q as %s: %d, %v; want %d, %v", text, kindNames[k], got, err, want, ok)
			}
		}
		if _, err := Token(Value{kindBool, text}); err == nil {
			t.Fatal("a boolean is taken for a token")
		}
	})
}

// FuzzTicket checks that Ticket accepts exactly 32 hex digits or a UUID, not all zero, and that the
// result prints as those digits.
func FuzzTicket(f *testing.F) {
	for _, s := range []string{"00112233445566778899aabbccddeeff", "00112233-4455-6677-8899-AABBCCDDEEFF", "00000000000000000000000000000000", "0011223344556677-8899aabbccddeeff----", "{00112233-4455-6677-8899-aabbccddeeff}"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, err := Ticket(Value{kindString, text})
		text = strings.TrimSpace(text)
		digits := text
		if len(text) == 36 {
			digits = strings.Join(strings.SplitN(text, "-", 5), "")
		}
		want, stdlibErr := hex.DecodeString(digits)
		ok := stdlibErr == nil && len(want) == 16 && locks.Ticket(want) != locks.Ticket{} && (len(text) == 32 || hasUUIDDashes(text))
		if (err == nil) != ok {
			t.Fatalf("%q: %v, should be taken: %v", text, err, ok)
		}
		if err != nil {
			return
		}
		shown, _ := reply.Ticket(got).MarshalText()
		if string(shown) != strings.ToLower(digits) {
			t.Fatalf("%q is shown as %s", text, shown)
		}
	})
}

func hasUUIDDashes(s string) bool {
	for i := range len(s) {
		if (s[i] == '-') != (i == 8 || i == 13 || i == 18 || i == 23) {
			return false
		}
	}
	return len(s) == 36
}

// FuzzKey checks that Key accepts the same keys as the native protocol.
func FuzzKey(f *testing.F) {
	for _, s := range []string{"job", "", "a\x00", "\x7f", "\u0085", "\u2028", strings.Repeat("é", 513)} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if !utf8.ValidString(text) {
			t.Skip() // the body and query parsers reject invalid UTF-8 earlier
		}
		_, err := Key(Value{kindText, text})
		ok := text != "" && len(text) <= locks.MaxKeyLength && !strings.ContainsFunc(text, func(r rune) bool { return r < 0x20 || r == 0x7f })
		if (err == nil) != ok {
			t.Fatalf("%q: %v", text, err)
		}
	})
}
