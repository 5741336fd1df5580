package main

import (
	"os"
	"testing"

	"golang.org/x/text/encoding/unicode"
)

// writeUTF16 writes a file as Windows PowerShell's > does.
func writeUTF16(t *testing.T, text string) (file string) {
	encoded, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text + "\r\n")
	if err != nil {
		t.Fatal(err)
	}
	return writeSecret(t, encoded)
}

func TestTLSFilesInUTF16(t *testing.T) {
	t.Parallel()
	cert, certFile, keyFile := newSelfSignedCert(t)
	args := []string{"ping", "-c", "1", "--addr", startMutualTLSServer(t, cert)}
	for flag, file := range map[string]string{"--tls-ca": certFile, "--tls-cert": certFile, "--tls-key": keyFile} {
		pem, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		args = append(args, flag, writeUTF16(t, string(pem)))
	}
	if o := runCLI(t.Context(), nil, args...); o.code != 0 {
		t.Errorf("%+v", o)
	}
}

func TestTokenAndHeadersFilesInUTF16(t *testing.T) {
	t.Parallel()
	const token = "a-token-from-powershell"
	s := startServer(t, "HOLDFAST_AUTH_TOKEN="+token)
	tokenFile := writeUTF16(t, token)
	s.mustRunCLI("status", "--auth-token-file", tokenFile, "--headers-file", writeUTF16(t, "X-Team: a"))
	if o := runCLI(t.Context(), []string{"HOLDFAST_AUTH_TOKEN_FILE=" + tokenFile}, "acquire", "job", "--lease=30s", "--addr", s.nativeAddr); o.code != 0 {
		t.Errorf("%+v", o)
	}
}
