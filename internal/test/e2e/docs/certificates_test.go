//go:build linux

package docs

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

// earlierCA creates certificates as the manual did before 0.2.2: the CA has no key usage.
const earlierCA = `
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 3650 -subj "/CN=Holdfast authority" -keyout ca.key -out ca.crt
printf 'subjectAltName=DNS:localhost,IP:127.0.0.1\nextendedKeyUsage=serverAuth,clientAuth\n' > leaf.ext
for n in n1 n2 ann; do
  openssl req -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj "/CN=$n" -keyout $n.key -out $n.csr
  openssl x509 -req -in $n.csr -CA ca.crt -CAkey ca.key -CAcreateserial -days 365 -extfile leaf.ext -out $n.crt
done
`

// opensslCA creates a CA as the manual did before holdfast setup.
const opensslCA = `
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 3650 -subj "/CN=Holdfast CA" -addext keyUsage=critical,keyCertSign -keyout ca.key -out ca.crt
`

// Python verifies certificates strictly, and so refuses some that Go accepts.
func TestPythonAcceptsDocumentedCertificates(t *testing.T) {
	t.Parallel()
	harness.Need(t, "openssl")
	python := harness.PinnedRuntime(t, "python")
	// The commands must work with the system's OpenSSL, and with the current one that comes with Python.
	for name, path := range map[string]string{"system": "PATH=" + os.Getenv("PATH"), "current": python.PathEnv(t)} {
		t.Run(name+" OpenSSL", func(t *testing.T) {
			setup := shellQuote(harness.Holdfast.Path()) + " setup "
			create := setup + ". a=a.example b=b.example c=c.example\n" + blockWith(t, "docs/running/security.md", "ann.crt")
			newSite := func(t *testing.T, commands string) certificateSite {
				s := certificateSite{t: t, dir: t.TempDir(), path: path, python: python.Program(t, "python3")}
				s.run(commands)
				return s
			}
			t.Run("security.md", func(t *testing.T) {
				s := newSite(t, create+blockWith(t, "docs/running/security.md", "n1/node.crt"))
				node := s.startNode("n1/node")
				s.expectLock(node, "n1.example", "ca.crt", "b/node")
				s.expectLock(node, "n1.example", "ca.crt", "ann")
			})
			t.Run("renewed after OpenSSL", func(t *testing.T) {
				commands := setup + ". n1=n1.example n2=n2.example n3=n3.example" + opensslCA
				for _, name := range []string{"n1", "n2", "n3"} {
					commands += strings.ReplaceAll(blockWith(t, "docs/running/security.md", "n1/node.crt"), "n1", name)
				}
				s := newSite(t, commands+setup+". --renew")
				s.expectLock(s.startNode("n1/node"), "n1.example", "ca.crt", "n1/node")
			})
			t.Run("kubernetes.md", func(t *testing.T) {
				s := newSite(t, create+"kubectl() { :; }\n"+blockWith(t, "docs/running/kubernetes.md", "openssl req"))
				s.expectLock(s.startNode("tls"), "holdfast.locks.svc", "ca.crt", "ann")
			})
			t.Run("an earlier CA", func(t *testing.T) {
				s := newSite(t, earlierCA)
				node := s.startNode("n1")
				if out, err := s.lock(node, "localhost", "ca.crt", "ann"); err == nil || !strings.Contains(out, "CA cert does not include key usage extension") {
					t.Fatalf("before the repair: %v\n%s", err, out)
				}
				s.run(blockWith(t, "CHANGELOG.md", "ca-new.crt"))
				s.expectLock(node, "localhost", "ca-new.crt", "ann")
				s.run("mv ca-new.crt ca.crt")
				s.expectLock(s.startNode("n2"), "localhost", "ca.crt", "ann")
			})
		})
	}
}

// blockWith returns the first shell block of a page that contains text.
func blockWith(t *testing.T, page, text string) string {
	t.Helper()
	for _, b := range codeBlocks(t, repoRoot+"/"+page) {
		if b.language == "sh" && strings.Contains(b.text, text) {
			return b.text
		}
	}
	t.Fatalf("%s has no block with %q", page, text)
	return ""
}

// certificateSite is a directory with certificates. A pair is named without .crt and .key.
type certificateSite struct {
	t                 *testing.T
	dir, path, python string
}

func (s certificateSite) run(commands string) {
	s.t.Helper()
	cmd := exec.CommandContext(s.t.Context(), "bash", "-euc", commands)
	cmd.Dir, cmd.Env = s.dir, []string{s.path}
	if out, err := cmd.CombinedOutput(); err != nil {
		s.t.Fatalf("%v: %s", err, out)
	}
}

// startNode starts a node with mutual TLS, and returns its native address.
func (s certificateSite) startNode(pair string) string {
	s.t.Helper()
	ca, pair := filepath.Join(s.dir, "ca.crt"), filepath.Join(s.dir, pair)
	return harness.StartServer(s.t, harness.Holdfastd, "HOLDFAST_TLS_CERT="+pair+".crt", "HOLDFAST_TLS_KEY="+pair+".key",
		"HOLDFAST_TLS_CA="+ca, "HOLDFAST_TLS_CLIENT_CA="+ca).NativeAddr
}

// lockProgram tries until it has held a lock, or has refused the node's certificate.
const lockProgram = `
import holdfast, sys
client = holdfast.Client.from_env()
while True:
    try:
        with client.lock("job", wait=1):
            break
    except holdfast.HoldfastError as error:
        if "CERTIFICATE_VERIFY_FAILED" in str(error):
            sys.exit(error)
`

func (s certificateSite) lock(addr, serverName, ca, pair string) (output string, err error) {
	s.t.Helper()
	client, err := filepath.Abs(repoRoot + "/clients/python")
	if err != nil {
		s.t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(s.t.Context(), pageTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, s.python, "-B", "-c", lockProgram)
	cmd.Dir = s.dir
	cmd.Env = []string{
		"PYTHONPATH=" + client, "HOLDFAST_ADDRS=" + addr, "HOLDFAST_TLS_SERVER_NAME=" + serverName,
		"HOLDFAST_TLS_CA=" + ca, "HOLDFAST_TLS_CERT=" + pair + ".crt", "HOLDFAST_TLS_KEY=" + pair + ".key",
	}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (s certificateSite) expectLock(addr, serverName, ca, pair string) {
	s.t.Helper()
	if out, err := s.lock(addr, serverName, ca, pair); err != nil {
		s.t.Errorf("%v\n%s", err, out)
	}
}
