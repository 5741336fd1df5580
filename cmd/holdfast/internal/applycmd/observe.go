package applycmd

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/cmd/holdfast/internal/clusterdir"
	"holdfast/cmd/holdfast/internal/rollout"
)

// revisionFile is in /etc/holdfast. It has the revision of the last run that changed the machine.
const revisionFile = "revision"

const basePathSetting = "HOLDFAST_BASE_PATH"

// machine is a node's machine, as this run has it.
type machine struct {
	conn    connection
	dataDir string // that of the folder
	lost    error  // why conn is unusable
}

// do runs a request, and returns its output if it succeeds.
func (m *machine) do(files map[string]string, args ...string) (string, error) {
	if m.lost != nil {
		return "", m.lost
	}
	r, err := m.conn.run(request{args, files})
	if err != nil {
		m.lost = err
		return "", err
	}
	if r.code != 0 {
		return r.stdout, errors.New(cmp.Or(strings.TrimPrefix(r.stderr, "holdfast: "), fmt.Sprintf("%s has failed with exit code %d", args[0], r.code)))
	}
	return r.stdout, nil
}

func (m *machine) succeeds(args ...string) bool {
	_, err := m.do(nil, args...)
	return err == nil
}

// connect logs in to those of peers that are new to this run: one after the other, because ssh may ask questions.
func (r *run) connect(peers rollout.Peers) error {
	for _, peer := range peers {
		if r.machines[peer.Name] != nil {
			continue
		}
		i := r.state.Folder.Peers().Index(peer.Name)
		m := &machine{conn: r.dial(peer.Host), dataDir: r.state.Folder.Nodes[max(i, 0)].DataDir()}
		r.machines[peer.Name] = m
		greeting := "claim"
		if r.dryRun || i < 0 { // a leaver's machine may be that of a new node by now
			greeting = "true"
		}
		if _, m.lost = m.do(nil, greeting); m.lost != nil && i < 0 {
			r.app.Warn("%s cannot be reached. If it returns, run systemctl disable --now holdfastd there: %v", peer.Name, m.lost)
		}
		if m.lost == nil && i >= 0 && r.pkg != nil {
			if _, err := m.do(r.pkg, "unpack_package"); err != nil {
				return fmt.Errorf("%s cannot use the package: %w", peer.Name, err)
			}
		}
	}
	return nil
}

// observe replaces the state's machines and view with what they are now.
func (r *run) observe() error {
	r.state.Machines = map[string]rollout.Machine{}
	if err := r.observeMachines(r.state.Folder.Peers()); err != nil {
		return err
	}
	if err := r.observeMachines(r.state.Leavers()); err != nil {
		return err
	}
	r.observeCluster()
	return nil
}

func (r *run) observeMachines(peers rollout.Peers) error {
	if err := r.connect(peers); err != nil {
		return err
	}
	reports := make([]rollout.Machine, len(peers))
	var wg sync.WaitGroup
	for i, peer := range peers {
		wg.Go(func() { reports[i] = r.machines[peer.Name].report() })
	}
	wg.Wait()
	for i, peer := range peers {
		if errors.Is(r.machines[peer.Name].lost, errSuperseded) {
			return errSuperseded
		}
		r.state.Machines[peer.Name] = reports[i]
	}
	return nil
}

func (m *machine) report() (report rollout.Machine) {
	var list []struct{ Name, Content []byte }
	if err := m.query(&list, "list_files"); err != nil {
		return rollout.Machine{Unreachable: err.Error()}
	}
	files := map[string]string{}
	for _, f := range list {
		files[string(f.Name)] = string(f.Content)
	}
	report.Revision = files[revisionFile]
	delete(files, revisionFile)
	report.Config, _ = rollout.NewConfig(files) // the plan repairs invalid settings
	// A machine with locks in either directory is not blank.
	if err := m.query(&report, "report", m.dataDir, report.Config.DataDir()); err != nil {
		return rollout.Machine{Unreachable: err.Error()}
	}
	return report
}

// query decodes the JSON that a request prints.
func (m *machine) query(result any, args ...string) error {
	text, err := m.do(nil, args...)
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(text), result)
}

// observeCluster asks the running nodes for the status, until one reaches the active node. In priority
// mode it asks all, because each side of a partition has an active node.
func (r *run) observeCluster() {
	r.state.View, r.informant = nil, ""
	r.state.Split = false
	r.viewErr = errors.New("none is running")
	for _, peer := range r.state.Folder.Peers() {
		// A machine of another cluster must not get the admin's token.
		if m := r.state.Machines[peer.Name]; !m.Running || len(m.Config.Peers) == 0 || !r.state.Folder.Owns(m) {
			continue
		}
		view := new(rollout.View)
		text, err := r.cliOn(r.state.Machines[peer.Name].Config, peer.Name, "status", "--output", "json")
		switch err = cmp.Or(err, json.Unmarshal([]byte(text), view)); {
		case r.state.View != nil:
			r.state.Split = r.state.Split || (err == nil && view.Active != r.state.View.Active)
		case err == nil:
			r.state.View = view
			r.roundTrip = max(r.roundTrip, time.Duration(view.RoundTrip*float64(time.Second)))
			fallthrough
		default:
			r.informant, r.viewErr = peer.Name, err
		}
		if r.state.View != nil && r.state.IsRaft() {
			return
		}
	}
}

// cli runs holdfast on the informant's machine.
func (r *run) cli(args ...string) (string, error) {
	return r.cliOn(r.state.Machines[r.informant].Config, r.informant, args...)
}

// cliOn runs holdfast on a node's machine, with the addresses and certificates of its installed config.
func (r *run) cliOn(config rollout.Config, node string, args ...string) (string, error) {
	var urls []string
	for _, peer := range config.Peers {
		urls = append(urls, peer.URL()+path.Join("/", config.Settings[basePathSetting]))
	}
	args = slices.Concat([]string{"cli"}, args, []string{"--http", strings.Join(urls, ",")})
	if file := config.Settings["HOLDFAST_TLS_CA"]; file != "" {
		args = append(args, "--tls-ca", file)
	}
	return r.machines[node].do(map[string]string{clusterdir.AdminTokenFile: r.admin.Token}, append(args, keyPairFlags(config)...)...)
}

// keyPairFlags make holdfast present a node's certificate.
func keyPairFlags(config rollout.Config) []string {
	if config.Settings["HOLDFAST_TLS_CERT"] == "" {
		return nil
	}
	return []string{"--tls-cert", config.Settings["HOLDFAST_TLS_CERT"], "--tls-key", config.Settings["HOLDFAST_TLS_KEY"]}
}
