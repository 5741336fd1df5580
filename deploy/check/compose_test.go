package check

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/cli"
)

// The demo uses whichever Compose is installed. This test parses the compose file with the library
// of Compose v2, which is stricter.
func TestComposeFile(t *testing.T) {
	options, err := cli.NewProjectOptions([]string{repoRoot + "/deploy/docker-compose.yml"},
		cli.WithName("holdfast"))
	if err != nil {
		t.Fatal(err)
	}
	project, err := options.LoadProject(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"n1", "n2", "n3"} {
		node, err := project.GetService(name)
		if err != nil {
			t.Error(err)
			continue
		}
		if !node.ReadOnly || len(node.CapDrop) != 1 || node.StopGracePeriod == nil {
			t.Errorf("%s: settings are missing: %+v", name, node)
		}
		for _, port := range node.Ports {
			if port.HostIP != "127.0.0.1" {
				t.Errorf("%s: port %s is open to other machines", name, port.Published)
			}
		}
	}
}

// Without any environment variable, the cluster starts and serves, and its generated secret
// survives "down" and "up".
func TestComposeNeedsNoEnvironment(t *testing.T) {
	text, err := os.ReadFile(repoRoot + "/deploy/docker-compose.yml")
	if err != nil {
		t.Fatal(err)
	}
	dir, project := t.TempDir(), fmt.Sprintf("holdfast-check-%d", os.Getpid())
	freePorts := regexp.MustCompile(`"127\.0\.0\.1:\d+:`).ReplaceAllString(string(text), `"127.0.0.1::`)
	writeFile(t, dir+"/docker-compose.yml", freePorts)
	command := "docker compose"
	if exec.Command("docker", "compose", "version").Run() != nil {
		command = "docker-compose"
	}
	compose := func(args string) string { return runShell(t, dir, command+" -p "+project+" "+args) }
	t.Cleanup(func() { compose("down -v") })
	for _, want := range []string{"created", "keeping"} {
		compose("up -d")
		docker(t, "exec", compose("ps -q n3"), "/bin/holdfast", "run", "--addr", "n1,n2,n3", "job", "--", "/bin/holdfast", "version")
		eventually(t, "a standby", func() bool { return strings.Contains(compose("logs n3"), "role=standby") })
		for _, node := range []string{"n1", "n2", "n3"} { // from the host's network, each published port alone
			for _, addr := range []string{compose("port " + node + " 7620"), "http://" + compose("port "+node+" 7621")} {
				docker(t, "run", "--rm", "--network=host", "--entrypoint=/bin/holdfast", "holdfast", "--addr", addr, "run", "job", "--wait", "10s", "--", "/bin/holdfast", "version")
			}
		}
		if log := compose("logs"); !strings.Contains(log, want) || strings.Count(log, "data_dir=/data") < 3 {
			t.Errorf("want %q and three data directories in:\n%s", want, log)
		}
		compose("down -t 1")
	}
}
