//go:build unix

package main

import (
	"crypto/tls"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

func editFolder(t *testing.T, dir, script string) {
	t.Helper()
	cmd := exec.Command("sh", "-ec", `edit() { script=$1; shift; for f; do sed "$script" "$f" >tmp; mv tmp "$f"; done; }; `+script)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

func mustChangeFolder(t *testing.T, dir, args string) {
	t.Helper()
	if o := runSetup(t, dir, strings.Fields(args)...); o.code != 0 {
		t.Fatalf("%s: %+v", args, o)
	}
}

func expectNames(t *testing.T, nodeDir, want string) {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(nodeDir+"/node.crt", nodeDir+"/node.key")
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(pair.Leaf.DNSNames, pair.Leaf.IPAddresses); got != want {
		t.Errorf("%s has the names %s, want %s", nodeDir, got, want)
	}
}

func TestSetupAddsAndRemoves(t *testing.T) {
	dir, _ := newSetup(t, setupNodes...)
	// n1's file is as Windows saves it, and n3 has a setting of its own and a list of several lines.
	editFolder(t, dir, `echo HOLDFAST_UI=off >>n1/env; echo '# Mine' >>n3/env; echo stale >n1/tokens
		{ printf '\357\273\277'; awk '{ print $0 "\r" }' n1/env; } >tmp; mv tmp n1/env
		awk '/^HOLDFAST_PEERS/ { sub(/=/, "=\""); gsub(/,/, ",\n  "); $0 = $0 "\"" } { print }' n3/env >tmp; mv tmp n3/env`)
	mustChangeFolder(t, dir, "--add n4=d.example n5=10.0.0.5")
	mustChangeFolder(t, dir, "--remove n2,n4")
	tree := readTree(t, dir)
	for _, name := range []string{"n1", "n3", "n5"} {
		env := tree[name+"/env"].content
		if !strings.Contains(env, "\nHOLDFAST_NODE="+name+"\n") || strings.Contains(env, "10.0.0.2") ||
			!strings.Contains(env, "\nHOLDFAST_PEERS=n1=https://a.example:7621,n3=https://[fd00::3]:7621,n5=https://10.0.0.5:7621\n") ||
			strings.Contains(env, "HOLDFAST_UI=off\n") == (name == "n3") || strings.Contains(env, "# Mine") != (name == "n3") {
			t.Errorf("%s/env:\n%s", name, env)
		}
	}
	verifyNode(t, dir+"/n5", "10.0.0.5")
	if key := tree["n5/node.key"]; key.perm&0o077 != 0 || key.content == tree["n1/node.key"].content || tree["n5/cluster-secret"] != tree["n1/cluster-secret"] {
		t.Error("n5 has a wrong key or secret")
	}
	for _, path := range []string{"n2", "n4", "n5/tokens"} {
		if _, found := tree[path]; found {
			t.Errorf("%s exists", path)
		}
	}
}

func TestSetupKeepsPortsInAdminEnv(t *testing.T) {
	dir, _ := newSetup(t, setupNodes...)
	editFolder(t, dir, `edit s/:7620/:8620/ n1/env n3/env`)
	mustChangeFolder(t, dir, "--add n4=d.example")
	const want = "export HOLDFAST_ADDRS='a.example:8620,10.0.0.2,[fd00::3]:8620,d.example:8620'\n"
	if got := readTree(t, dir)["admin.env"].content; !strings.Contains(got, want) {
		t.Errorf("admin.env:\n%s", got)
	}
}

// A node with a new host keeps its own port, and a new node gets that of the first node that stays.
func TestSetupKeepsPortsWhenTheFirstNodeIsReplaced(t *testing.T) {
	dir, _ := newSetup(t, setupNodes...)
	editFolder(t, dir, `edit s/:7620/:8620/ n1/env; edit s/:7620/:9620/ n2/env`)
	mustChangeFolder(t, dir, "--remove n1 --add n1=new.example n4=d.example")
	const want = "export HOLDFAST_ADDRS='new.example:8620,10.0.0.2:9620,[fd00::3],d.example:9620'\n"
	if got := readTree(t, dir)["admin.env"].content; !strings.Contains(got, want) {
		t.Errorf("admin.env:\n%s", got)
	}
}

// With the first node's own address, the new node's clients would be redirected to the first node.
func TestSetupCopiesOnlySharedAdvertisedAddresses(t *testing.T) {
	for setting, value := range map[string]string{"HOLDFAST_ADVERTISE_NATIVE": "front.example:7620", "HOLDFAST_ADVERTISE_HTTP": "https://front.example:7621"} {
		for files, want := range map[string]bool{"n1/env": false, "n1/env n2/env n3/env": true} {
			dir, _ := newSetup(t, setupNodes...)
			editFolder(t, dir, "echo "+setting+"="+value+" | tee -a "+files)
			mustChangeFolder(t, dir, "--add n4=d.example")
			tree := readTree(t, dir)
			if got := tree["n4/env"].content; strings.Contains(got, value) != want {
				t.Errorf("with %s in %s, n4/env is:\n%s", setting, files, got)
			}
			if !strings.Contains(tree["n1/env"].content, value) {
				t.Errorf("n1 has lost its %s", setting)
			}
		}
	}
}

// The last node counts too, and one setting does not decide for the other.
func TestSetupComparesEachAdvertisedAddressOnAllNodes(t *testing.T) {
	const native, http = "HOLDFAST_ADVERTISE_NATIVE=front.example:7620", "HOLDFAST_ADVERTISE_HTTP=https://front.example:7621"
	for shared, partial := range map[string]string{native: http, http: native} {
		dir, _ := newSetup(t, setupNodes...)
		editFolder(t, dir, "echo "+shared+" | tee -a n?/env; echo "+partial+" | tee -a n1/env n2/env")
		mustChangeFolder(t, dir, "--add n4=d.example")
		if env := mustReadFile(t, dir+"/n4/env"); !strings.Contains(env, shared) || strings.Contains(env, partial) {
			t.Errorf("want %s and not %s in n4/env:\n%s", shared, partial, env)
		}
	}
}

func TestSetupReplacesAMachine(t *testing.T) {
	dir, _ := newSetup(t, setupNodes...)
	editFolder(t, dir, "echo HOLDFAST_UI=off >>n1/env")
	mustChangeFolder(t, dir, "--remove n1 --add n4=a.example n1=new.example")
	verifyNode(t, dir+"/n1", "new.example")
	verifyNode(t, dir+"/n4", "a.example")
	for _, name := range []string{"n1", "n2", "n3", "n4"} {
		env := mustReadFile(t, dir+"/"+name+"/env")
		if !strings.Contains(env, "PEERS=n1=https://new.example:7621,n2=https://10.0.0.2:7621,n3=https://[fd00::3]:7621,n4=https://a.example:7621\n") ||
			strings.Contains(env, "UI=off") != (name == "n1") {
			t.Errorf("%s/env:\n%s", name, env)
		}
	}
}

func TestSetupUndoesARemoval(t *testing.T) {
	for _, commands := range [][]string{
		{"--remove n1", "--add n1=a.example"},
		{"--remove n3", "--remove n2", "--add n3=fd00::3", "--add n2=10.0.0.2"},
		{"--remove n2,n5", "--add n5=e n2=10.0.0.2"},
	} {
		dir, _ := newSetup(t, append(slices.Clone(setupNodes), "n4=d", "n5=e")...)
		editFolder(t, dir, "echo HOLDFAST_UI=off | tee -a n1/env n2/env; edit s/:7620/:8620/ n2/env")
		mustChangeFolder(t, dir, "--remove n4 --add n4=d") // puts the port in admin.env
		before := readTree(t, dir)
		for _, command := range commands {
			mustChangeFolder(t, dir, command)
		}
		after := readTree(t, dir)
		for path, file := range before {
			if after[path].content != file.content {
				t.Errorf("%q: %s has changed to\n%s", commands, path, after[path].content)
			}
		}
	}
}

func TestSetupUndoesARemovalWithAnotherHost(t *testing.T) {
	dir, _ := newSetup(t, setupNodes...)
	mustChangeFolder(t, dir, "--remove n2 --add n4=d")
	mustChangeFolder(t, dir, "--add n2=new.example")
	verifyNode(t, dir+"/n2", "new.example")
	if env := mustReadFile(t, dir+"/n4/env"); !strings.Contains(env, "a.example:7621,n2=https://new.example:7621,n3=") {
		t.Error(env)
	}
}

func TestApplyRefusesAnInvalidTokensFile(t *testing.T) {
	dir, _ := newSetup(t, setupNodes...)
	editFolder(t, dir, "edit s/scopes/scope/ tokens")
	if o := runCLI(t.Context(), nil, "apply", dir, "--dry-run"); o.code != 125 || !strings.Contains(o.stderr, "tokens, line 1") || o.stdout != "" {
		t.Errorf("%+v", o)
	}
}

func TestApplyKeepsItsOwnToken(t *testing.T) {
	dir, _ := newSetup(t, setupNodes...)
	editFolder(t, dir, "edit s/operate/read/ tokens")
	if o := runCLI(t.Context(), nil, "apply", dir); o.code != 125 || !strings.Contains(o.stderr, "admin.token") {
		t.Errorf("%+v", o)
	}
}

func TestSetupRefusesAChange(t *testing.T) {
	for _, test := range []struct{ damage, args, want string }{
		{":", "--remove n9", `has no node "n9"`},
		{":", "--remove n2", "at least 3 nodes"},
		{":", "--remove n1,n2,n3 --add 4=d 5=e 6=f", "keep one node"},
		{":", "--add 4=d 5=e 6=f 7=g 8=h 9=i", "at most 8 nodes"},
		{":", "--add N2=d", "given twice"},
		{":", "--add n4=10.0.0.2", "the same host"},
		{":", "--add n2=d", "--remove n2 --add n2=HOST"},
		{":", "--add revisions=d", "that of a file"},
		{"mkdir n5", "--add n4=d n5=e", "file exists"},
		{"rm ca.key", "--add n4=d", "ca.key"},
		{"rm tokens", "--add n4=d", "tokens"},
		{"edit /CLUSTER_MODE/d n?/env", "--add n4=d --remove n2", "only the last nodes"},
		{"edit /CLUSTER_MODE/d n2/env", "--add n4=d", "n2: HOLDFAST_CLUSTER_MODE differs"},
		{"edit s/a.example/b.example/ n3/env", "--renew", "n3: HOLDFAST_PEERS differs"},
		{"echo other-secret >n2/cluster-secret", "--renew", "n2: the cluster secret differs"},
		{"rm -r n2", "--renew", "n2/env does not set HOLDFAST_NODE=n2"},
		{"cp -R n2 n4; edit s/NODE=n2/NODE=n4/ n4/env", "--renew", "n4: HOLDFAST_PEERS does not list this node"},
		{"echo text >>n2/env", "--renew", "n2/env: line "},
	} {
		dir, _ := newSetup(t, setupNodes...)
		editFolder(t, dir, test.damage)
		before := readTree(t, dir)
		if o := runSetup(t, dir, strings.Fields(test.args)...); o.code != 125 || !strings.Contains(o.stderr, test.want) || !maps.Equal(readTree(t, dir), before) {
			t.Errorf("%s, %s: %+v, want %q and no change", test.damage, test.args, o, test.want)
		}
	}
}

func TestCertificatesKeepTheirNames(t *testing.T) {
	dir, _ := newSetup(t, "n1=a.example", "n2=10.0.0.2", "n3=c.example", "--tls-san", "Locks.Example")
	editFolder(t, dir, "cp -R n1 n1.old; edit s/c.example/moved.example/ n?/env")
	backup := readTree(t, dir+"/n1.old")
	mustChangeFolder(t, dir, "--renew --tls-san 10.0.0.9")
	mustChangeFolder(t, dir, "--renew")
	mustChangeFolder(t, dir, "--add n4=d.example")
	expectNames(t, dir+"/n1", "[a.example locks.example] [10.0.0.9]")
	expectNames(t, dir+"/n2", "[locks.example] [10.0.0.2 10.0.0.9]")
	expectNames(t, dir+"/n3", "[moved.example c.example locks.example] [10.0.0.9]")
	expectNames(t, dir+"/n4", "[d.example locks.example] [10.0.0.9]")
	if !maps.Equal(readTree(t, dir+"/n1.old"), backup) {
		t.Error("the backup has changed")
	}
}

func TestApplyRefusesItsInput(t *testing.T) {
	dir, _ := newSetup(t, setupNodes...)
	for args, want := range map[string]string{
		dir + "/n1":                        "must be a cluster's folder",
		dir + "/missing":                   "must be a cluster's folder",
		dir + " --package=":                "must be a .deb or .rpm file",
		dir + " --package holdfast.tar.gz": "must be a .deb or .rpm file",
		dir + " --package missing.deb":     "no such file",
	} {
		if o := runCLI(t.Context(), nil, strings.Fields("apply "+args)...); o.code != 125 || !strings.Contains(o.stderr, want) {
			t.Errorf("%s: %+v, want %q", args, o, want)
		}
	}
}
