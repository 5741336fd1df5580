package e2e

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"holdfast/internal/test/harness"
)

// slowLookupTime exceeds the limit of a dial, and the time that a try allows for a failover.
const slowLookupTime = 6 * time.Second

// startSlowNameServer gives every name the address 127.0.0.1, after slowLookupTime. It returns a resolv.conf.
func startSlowNameServer(t *testing.T) string {
	ip := fmt.Sprintf("127.53.%d.%d", os.Getpid()>>8&0xff, os.Getpid()&0xff) // the port is fixed
	socket, err := net.ListenPacket("udp", ip+":53")
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	t.Cleanup(func() { socket.Close() })
	serving.Go(func() {
		for buf := make([]byte, 1500); ; {
			n, from, err := socket.ReadFrom(buf)
			if err != nil {
				return
			}
			var m dnsmessage.Message
			if m.Unpack(buf[:n]) != nil || len(m.Questions) != 1 {
				continue
			}
			m.Response, m.RecursionAvailable, m.Additionals = true, true, nil
			if q := m.Questions[0]; q.Type == dnsmessage.TypeA {
				m.Answers = []dnsmessage.Resource{{
					Header: dnsmessage.ResourceHeader{Name: q.Name, Type: q.Type, Class: q.Class},
					Body:   &dnsmessage.AResource{A: [4]byte{127, 0, 0, 1}},
				}}
			}
			answer, _ := m.Pack()
			time.AfterFunc(slowLookupTime, func() { socket.WriteTo(answer, from) })
		}
	})
	file := filepath.Join(t.TempDir(), "resolv.conf")
	if err := os.WriteFile(file, []byte("nameserver "+ip+"\noptions timeout:20\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	return file
}

// awaitOutput runs a command with that resolv.conf until it prints a line with want.
func awaitOutput(t *testing.T, resolvConf, input, want string, command ...string) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	script := `mount --bind "$0" /etc/resolv.conf && exec "$@" 2>&1`
	cmd := exec.CommandContext(ctx, "unshare", slices.Concat([]string{"--mount", "sh", "-c", script, resolvConf}, command)...)
	stdin, _ := cmd.StdinPipe()
	stdout, _ := cmd.StdoutPipe()
	began := time.Now()
	if err := cmd.Start(); err != nil {
		t.Error(err)
	}
	defer cmd.Wait()
	defer cancel()
	fmt.Fprint(stdin, input)
	var output []string
	for lines := bufio.NewScanner(stdout); lines.Scan(); {
		output = append(output, lines.Text())
		if strings.Contains(lines.Text(), want) && time.Since(began) >= slowLookupTime {
			return
		} else if strings.Contains(lines.Text(), `"error"`) {
			break
		}
	}
	t.Errorf("%v: want %q after a slow lookup, got after %v:\n%s", command, want, time.Since(began), strings.Join(output, "\n"))
}

func TestSlowNameServerOnlyDelaysAFirstCall(t *testing.T) {
	harness.NeedRoot(t, "a name server and a mount namespace")
	harness.Need(t, "unshare", "python3", "node")
	t.Parallel()
	const javaTests = repoRoot + "/clients/java/holdfast/src/test/java/holdfast/"
	drivers := map[string][]string{
		"python":     {"python3", "-S", repoRoot + "/clients/python/tests/driver.py"},
		"javascript": {"node", repoRoot + "/clients/js/test/driver.js"},
		"java":       harness.JavaCommand(t, "holdfast.Driver", javaTests+"Driver.java", javaTests+"Json.java"),
	}
	resolvConf := startSlowNameServer(t)
	server := harness.StartServer(t, harness.Holdfastd, harness.ServerEnv("HOLDFAST_ALLOWED_HOSTS=node.test")...)
	named := strings.NewReplacer("127.0.0.1", "node.test")
	native, web := named.Replace(server.NativeAddr), named.Replace(server.HTTPAddr)

	var programs sync.WaitGroup
	defer programs.Wait()
	for key, driver := range drivers {
		input := fmt.Sprintf(`{"id":1,"op":"new","addrs":[%q],"options":{}}
{"id":2,"op":"acquire","key":%q,"wait_ms":0}
`, native, key)
		programs.Go(func() { awaitOutput(t, resolvConf, input, `"token"`, driver...) })
	}
	for _, c := range []struct{ args, want string }{
		{"run native --try --addr " + native + " -- echo granted", "granted"},
		{"run web --try --http " + web + " -- echo granted", "granted"},
		{"run tunnel --try --addr http://" + web + " -- echo granted", "granted"},
		{"release free 8 --addr " + native, "does not hold"},
		{"status --addr " + native, "Healthy"},
		{"status --http " + web, "Healthy"},
	} {
		programs.Go(func() {
			awaitOutput(t, resolvConf, "", c.want, append([]string{harness.Holdfast.Path()}, strings.Fields(c.args)...)...)
		})
	}
}
