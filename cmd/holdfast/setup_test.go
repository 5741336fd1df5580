//go:build unix

package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/daemon/certs/certstest"
)

var setupNodes = []string{"n1=a.example", "n2=10.0.0.2", "n3=fd00::3"}

func runSetup(t *testing.T, dir string, args ...string) cliResult {
	return runCLI(t.Context(), nil, append([]string{"setup", dir}, args...)...)
}

// newSetup returns the folder of a new cluster, and what setup printed.
func newSetup(t *testing.T, args ...string) (string, cliResult) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "cluster")
	o := runSetup(t, dir, args...)
	if o.code != 0 {
		t.Fatalf("%+v", o)
	}
	return dir, o
}

// treeEntry is a file or a folder.
type treeEntry struct {
	perm    fs.FileMode
	content string
}

func readTree(t *testing.T, dir string) map[string]treeEntry {
	t.Helper()
	tree := map[string]treeEntry{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		entry := treeEntry{perm: info.Mode().Perm()}
		if !d.IsDir() {
			entry.content = mustReadFile(t, filepath.Join(dir, path))
		}
		tree[path] = entry
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return tree
}

// verifyNode returns the certificate in a node's folder, which must suit a server at host and a client.
func verifyNode(t *testing.T, nodeDir, host string) *x509.Certificate {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(nodeDir+"/node.crt", nodeDir+"/node.key")
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(mustReadFile(t, nodeDir+"/ca.crt")))
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		behind := time.Now().Add(-10 * time.Minute) // another machine's clock
		if _, err := pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: host, KeyUsages: []x509.ExtKeyUsage{usage}, CurrentTime: behind}); err != nil {
			t.Errorf("%s: %v", nodeDir, err)
		}
	}
	if pair.Leaf.IsCA || len(pair.Leaf.DNSNames)+len(pair.Leaf.IPAddresses) != 1 {
		t.Errorf("%s can stand for other hosts too", nodeDir)
	}
	return pair.Leaf
}

func TestSetupKeepsSecretsPrivate(t *testing.T) {
	dir := t.TempDir() // it exists, and others can read it
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	o := runSetup(t, dir, setupNodes...)
	tree := readTree(t, dir)
	want := map[string]fs.FileMode{".": 0o700, "ca.crt": 0o644, "ca.key": 0o600, "cluster-secret": 0o600, "tokens": 0o600, "admin.token": 0o600, "admin.env": 0o600}
	for _, n := range []string{"n1", "n2", "n3"} {
		maps.Copy(want, map[string]fs.FileMode{n: 0o700, n + "/env": 0o600, n + "/ca.crt": 0o644, n + "/node.crt": 0o644, n + "/node.key": 0o600, n + "/cluster-secret": 0o600})
	}
	if got := slices.Sorted(maps.Keys(tree)); o.code != 0 || !slices.Equal(got, slices.Sorted(maps.Keys(want))) {
		t.Fatalf("created %q: %+v", got, o)
	}
	for path, entry := range tree {
		if entry.perm&^want[path] != 0 { // the umask may remove more
			t.Errorf("%s has mode %o", path, entry.perm)
		}
	}
	other, _ := newSetup(t, setupNodes...)
	for secret, copies := range map[string]int{"ca.key": 1, "admin.token": 1, "tokens": 1, "n1/node.key": 1, "n2/node.key": 1, "n3/node.key": 1, "cluster-secret": 4} {
		lines := strings.Split(tree[secret].content, "\n")
		line := slices.MaxFunc(lines, func(a, b string) int { return len(a) - len(b) })
		found := 0
		for _, entry := range tree {
			found += strings.Count(entry.content, line)
		}
		if len(line) < 26 || found != copies || strings.Contains(o.stdout+o.stderr+mustReadFile(t, other+"/"+secret), line) {
			t.Errorf("%s is short, printed or predictable, or is in %d files instead of %d", secret, found, copies)
		}
	}
}

func TestSetupAcceptsSpellingsOfHosts(t *testing.T) {
	dir, _ := newSetup(t, "web-1=Lock-1.Example.", "B=[FD00:0::2]", "3=::ffff:10.0.0.3", "n_4=fd00::4:7620", "n.5=lock5", "--max-lease", "90min")
	hosts := map[string]string{"web-1": "lock-1.example", "B": "fd00::2", "3": "10.0.0.3", "n_4": "fd00::4:7620", "n.5": "lock5"}
	for name, host := range hosts {
		verifyNode(t, dir+"/"+name, host)
		env := mustReadFile(t, dir+"/"+name+"/env")
		for _, line := range []string{
			"NODE=" + name, "MAX_LEASE=1h30m", "CLUSTER_MODE=raft", "HTTP_STANDBY=forward", "AUDIT_PREFIXES=*", "OWNER_ONLY=true",
			"PEERS=web-1=https://lock-1.example:7621,B=https://[fd00::2]:7621,3=https://10.0.0.3:7621,n_4=https://[fd00::4:7620]:7621,n.5=https://lock5:7621",
		} {
			if !strings.Contains(env, "\nHOLDFAST_"+line+"\n") {
				t.Errorf("%s/env lacks %s:\n%s", name, line, env)
			}
		}
	}
}

func TestSetupRefusals(t *testing.T) {
	const two = "n1=a.example n2=b.example "
	for args, want := range map[string]string{
		"":                                   "NAME=HOST is missing",
		"n1=a":                               "at least 3 nodes",
		two:                                  "at least 3 nodes",
		two + "3=c 4=d 5=e 6=f 7=g 8=h 9=i":  "at most 8 nodes",
		two + "N1=c":                         "given twice",
		two + "n3=A.Example.":                "the same host",
		"a=fd00::1 b=b c=[fd00:0::1]":        "the same host",
		two + "c.example":                    "write NAME=HOST",
		two + "=c":                           "a name is",
		two + "..=c":                         "a name is",
		two + "a/b=c":                        "a name is",
		two + strings.Repeat("n", 64) + "=c": "a name is",
		two + "Tokens=c":                     "that of a file",
		two + "n3=":                          "a DNS name",
		two + "n3=*.example":                 "a DNS name",
		two + "n3=c..example":                "a DNS name",
		two + "n3=-oProxyCommand":            "a DNS name",
		two + "n3=$(id)":                     "a DNS name",
		two + "n3=lock_3":                    "a DNS name",
		two + "n3=bücher.example":            "a DNS name",
		two + "n3=" + strings.Repeat("a.", 127) + "b": "a DNS name",
		two + "n3=c,n4=d":                "separate the nodes with spaces",
		two + "n3=c:7621":                "without a scheme or a port",
		two + "n3=[fd00::3]:7621":        "without a scheme or a port",
		two + "n3=https://c":             "without a scheme or a port",
		two + "n3=root:hunter2@c":        "a node has a login (the part before @); write only NAME=HOST",
		two + "n3=10.0.0.256":            "not a valid IP address",
		two + "n3=010.0.0.3":             "not a valid IP address",
		two + "n3=0.0.0.0":               "cannot reach",
		two + "n3=::":                    "cannot reach",
		two + "n3=fd00::3%eth0":          "cannot reach",
		two + "n3=localhost":             "loopback",
		two + "n3=::1":                   "loopback",
		two + "n3=c --max-lease 29s":     "must be 30s to 1193h",
		two + "n3=c --max-lease 1194h":   "must be 30s to 1193h",
		two + "n3=c --renew":             "--renew takes only DIR",
		"--renew --max-lease 1h":         "--renew takes only DIR",
		"--add n4=d":                     "must be a cluster's folder",
		"--add":                          "NAME=HOST is missing",
		"--remove n1 n2":                 "--remove takes only names",
		"--remove n1 --renew":            "--renew takes only DIR",
		"--add n4=d --max-lease 2h":      "--max-lease is for a new cluster",
		two + "n3=c --tls-san *.example": "--tls-san: the host must be",
		"--renew":                        "must be a cluster's folder",
	} {
		parent := t.TempDir()
		o := runSetup(t, parent+"/cluster", strings.Fields(args)...)
		if o.code != 125 || o.stdout != "" || !strings.Contains(o.stderr, want) || len(readTree(t, parent)) != 1 {
			t.Errorf("%s: %+v, want only %q", args, o, want)
		}
	}
	t.Chdir(t.TempDir())
	for _, dir := range []string{"n0=z.example", ""} {
		if o := runSetup(t, dir, setupNodes...); o.code != 125 || !strings.Contains(o.stderr, "DIR is missing") {
			t.Errorf("DIR %q: %+v", dir, o)
		}
	}
}

func TestSetupOverwritesNothing(t *testing.T) {
	cluster, _ := newSetup(t, setupNodes...)
	notes := t.TempDir()
	if err := os.WriteFile(notes+"/.notes", []byte("keep"), 0o644); err != nil {
		t.Fatal(err)
	}
	for dir, target := range map[string]string{cluster: cluster, notes: notes, notes + "/": notes + "/.notes"} {
		before := readTree(t, dir)
		if o := runSetup(t, target, setupNodes...); o.code != 125 || o.stdout != "" || !maps.Equal(readTree(t, dir), before) {
			t.Errorf("%s: %+v", target, o)
		}
	}
}

// admin.env works in a shell, whatever the folder is called, and follows the members.
func TestSetupAdminEnv(t *testing.T) {
	t.Chdir(t.TempDir())
	const name = "it's $(a) `cluster` *"
	dir, err := filepath.Abs(name)
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct{ args, want string }{
		{strings.Join(setupNodes, " "), "a.example,10.0.0.2,[fd00::3]"},
		{"--add n4=fd00::4 n5=e.example --remove n2", "a.example,[fd00::3],[fd00::4],e.example"},
	} {
		o := runSetup(t, name, strings.Fields(step.args)...)
		const script = `. "$0/admin.env"; cd /; echo "$HOLDFAST_ADDRS"; ls "$HOLDFAST_TLS_CA" "$HOLDFAST_AUTH_TOKEN_FILE"`
		out, err := exec.Command("sh", "-uc", script, dir).CombinedOutput()
		if err != nil || string(out) != step.want+"\n"+dir+"/admin.token\n"+dir+"/ca.crt\n" || !strings.Contains(o.stderr, `holdfast apply 'it'\''s`) {
			t.Errorf("%s: %+v\n%s%v", step.args, o, out, err)
		}
	}
}

func TestSetupRenews(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, _ := newSetup(t, setupNodes...)
		caExpiry := time.Now().AddDate(10, 0, 0)
		if err := os.Mkdir(dir+"/prometheus", 0o700); err != nil {
			t.Fatal(err)
		}
		renewAfter := func(years, days int, wantExpiry func() time.Time) {
			time.Sleep(time.Until(time.Now().AddDate(years, 0, days)))
			before := readTree(t, dir)
			o := runSetup(t, dir, "--renew")
			if o.code != 0 || !strings.Contains(o.stderr, wantExpiry().Format(time.DateOnly)) {
				t.Fatalf("%+v", o)
			}
			if strings.Contains(o.stderr, "the CA ends on") != wantExpiry().Equal(caExpiry) {
				t.Errorf("the warning about the CA is wrong: %s", o.stderr)
			}
			after := readTree(t, dir)
			for _, arg := range setupNodes {
				name, host, _ := strings.Cut(arg, "=")
				if cert := verifyNode(t, dir+"/"+name, host); !cert.NotAfter.Equal(wantExpiry()) || cert.Subject.CommonName != name {
					t.Errorf("%s: the certificate of %s ends %s", name, cert.Subject, cert.NotAfter)
				}
				before[name+"/node.crt"] = treeEntry{before[name+"/node.crt"].perm, after[name+"/node.crt"].content}
			}
			if !maps.Equal(before, after) {
				t.Error("other files have changed")
			}
		}
		nextYear := func() time.Time { return time.Now().AddDate(1, 0, 0) }
		renewAfter(0, 350, nextYear)
		renewAfter(2, 0, nextYear) // they have expired
		renewAfter(6, 200, func() time.Time { return caExpiry })
		time.Sleep(time.Until(caExpiry) + time.Second)
		if o := runSetup(t, dir, "--renew"); o.code != 125 || !strings.Contains(o.stderr, "the CA is valid only") {
			t.Errorf("with an expired CA: %+v", o)
		}
	})
}

func TestSetupRenewsAllOrNone(t *testing.T) {
	foreign := certstest.New(t, "other").Issue(t, certstest.Valid, "c.example")
	for damage, want := range map[string]string{
		"rm ca.key":                "must be a cluster's folder",
		"cp n1/node.key ca.key":    "does not match",
		"rm -r n1 n2 n3":           "no folder in",
		"rm n3/node.crt":           "n3/node.crt",
		"rm n3/node.key":           "n3/node.key",
		"cp n1/node.key n3":        "does not match",
		"cat ca.crt >>n3/node.crt": "is a chain",
		fmt.Sprintf("cp '%s' n3/node.crt; cp '%s' n3/node.key", foreign.Cert, foreign.Key): "is not from the CA",
	} {
		dir, _ := newSetup(t, setupNodes...)
		editFolder(t, dir, damage)
		before := readTree(t, dir)
		if o := runSetup(t, dir, "--renew"); o.code != 125 || o.stdout != "" || !strings.Contains(o.stderr, want) || !maps.Equal(readTree(t, dir), before) {
			t.Errorf("%s: %+v, want %q and no change", damage, o, want)
		}
	}
}
