package applycmd

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/cmd/holdfast/internal/cli"
	"holdfast/cmd/holdfast/internal/clusterdir"
	"holdfast/cmd/holdfast/internal/rollout"
	"holdfast/internal/base/parse"
	"holdfast/internal/clientside/connenv"
)

// target is a way for clients to reach one port of a node.
type target struct {
	addrs    []string // HOST:PORT for the native port, or URLs; one must work
	shared   bool     // other nodes have them too, as with a load balancer
	forwards bool     // the active node responds in place of a standby
	listener string   // the host that the port listens on; empty for all
}

// result is what a probe has found out about a target.
type result struct {
	from byte   // the best place from which it responds
	why  string // what has failed from a better place
}

func hostOf(addr string) string {
	if u, err := url.Parse(addr); err == nil && connenv.IsURL(addr) {
		return u.Hostname()
	}
	host, _, _ := net.SplitHostPort(addr)
	return host
}

// targets returns a node's native port in admin.env and as advertised, and then the same for its HTTP port.
// The node has refused any invalid address.
func (r *run) targets(c rollout.Config) []target {
	self := c.Self()
	port := func(kind string, defaultPort int) (t target, number string) {
		listen, _ := parse.ListenAddr(cmp.Or(c.Settings["HOLDFAST_"+kind+"_ADDR"], "127.0.0.1"), defaultPort)
		t.listener, number, _ = net.SplitHostPort(listen)
		t.forwards = strings.EqualFold(c.Settings["HOLDFAST_"+kind+"_STANDBY"], "forward")
		value := c.Settings["HOLDFAST_ADVERTISE_"+kind]
		t.shared = value != "" && slices.ContainsFunc(r.state.Folder.Nodes, func(other rollout.Config) bool {
			return other.Name() != self.Name && other.Settings["HOLDFAST_ADVERTISE_"+kind] == value
		})
		return t, number
	}
	native, nativePort := port("NATIVE", parse.NativePort)
	addr, _ := parse.Addr(cmp.Or(c.Settings["HOLDFAST_ADVERTISE_NATIVE"], net.JoinHostPort(self.Host, nativePort)), parse.NativePort)
	native.addrs = []string{addr}
	http, _ := port("HTTP", parse.HTTPPort)
	basePath := strings.TrimSuffix("/"+strings.Trim(c.Settings[basePathSetting], "/"), "/")
	for _, entry := range parse.List(cmp.Or(c.Settings["HOLDFAST_ADVERTISE_HTTP"], self.URL())) {
		base, _ := parse.URL(entry, self.Scheme)
		http.addrs = append(http.addrs, base+basePath)
	}

	var addrs, urls, discovered []string
	for _, entry := range parse.List(r.admin.Env[connenv.Addrs]) {
		if addr, err := parse.Addr(entry, parse.NativePort); err == nil {
			addrs = append(addrs, addr)
			discovered = append(discovered, rollout.Peer{Scheme: self.Scheme, Host: hostOf(addr), Port: self.Port}.URL()+basePath)
		} else {
			urls = append(urls, entry)
		}
	}
	for _, entry := range parse.List(r.admin.Env[connenv.HTTPAddrs]) {
		base, _ := parse.URL(entry, self.Scheme) // empty if it has a path
		urls = append(urls, cmp.Or(base, entry))
	}
	if len(urls) == 0 {
		urls = discovered
	}
	return []target{r.listed(native, self, addrs), native, r.listed(http, self, urls), http}
}

// listed returns t with the node's entries of a list in admin.env: those with its host, or else those with no node's host.
func (r *run) listed(t target, self rollout.Peer, list []string) target {
	t.addrs = slices.DeleteFunc(slices.Clone(list), func(addr string) bool { return !strings.EqualFold(hostOf(addr), self.Host) })
	t.shared = len(t.addrs) == 0 && len(list) < len(r.state.Folder.Nodes)
	if len(t.addrs) == 0 {
		t.addrs = slices.DeleteFunc(slices.Clone(list), func(addr string) bool { return r.nodeAt(addr) != "" })
	}
	return t
}

// nodeAt returns the node that has the host of addr, or "".
func (r *run) nodeAt(addr string) string {
	for _, peer := range r.state.Folder.Peers() {
		if strings.EqualFold(peer.Host, hostOf(addr)) {
			return peer.Name
		}
	}
	return ""
}

// probe connects to a node's targets from this machine and from those of all nodes, at the same time.
func (r *run) probe(node string, targets []target) []result {
	places := append(rollout.Peers{{}}, r.state.Folder.Peers()...) // without a name, it is this machine
	failures := make([][]string, len(places))
	var wg sync.WaitGroup
	for i, place := range places {
		wg.Go(func() { failures[i] = r.probeFrom(place.Name, node, targets) })
	}
	wg.Wait()
	results := make([]result, len(targets))
	for t := range targets {
		results[t] = result{from: fromNowhere, why: failures[0][t]}
		for i, place := range places {
			from := cmp.Or(map[string]byte{"": fromOperator, node: fromItself}[place.Name], fromOtherNode)
			if failures[i][t] == "" && len(targets[t].addrs) > 0 {
				results[t].from = max(results[t].from, from)
			}
		}
		if own := failures[1+r.state.Folder.Peers().Index(node)][t]; results[t].from == fromNowhere && own != results[t].why {
			results[t].why += "; on the node, " + own
		}
	}
	return results
}

// probeFrom returns for each target why it fails from a place, or "".
func (r *run) probeFrom(place, node string, targets []target) (failures []string) {
	pings := map[string]*cli.PingResult{}
	for _, t := range targets {
		var reasons []string
		for _, addr := range t.addrs {
			if pings[addr] == nil {
				pings[addr] = r.ping(place, addr)
			}
			if reason := r.whyFailed(pings[addr], place, node, t, addr); reason != "" {
				reasons = append(reasons, addr+": "+reason)
			}
		}
		if len(reasons) < len(t.addrs) {
			reasons = nil
		}
		failures = append(failures, strings.Join(reasons, "; "))
	}
	return failures
}

func (r *run) whyFailed(ping *cli.PingResult, place, node string, t target, addr string) string {
	switch owner := r.nodeAt(addr); {
	case ping.Error != "":
		return ping.Error
	case place != "" && connenv.IsLoopback(hostOf(addr)):
		return "it is a loopback address"
	case place == node && t.listener != "" && r.machines[node].succeeds("is_loopback", t.listener):
		return "the node listens only on loopback"
	case ping.Node == node && !t.forwards:
	case owner != "" && owner != node:
		return "it is an address of " + owner
	case !t.forwards && !t.shared:
		return fmt.Sprintf("the node %s responds there", ping.Node)
	}
	return ""
}

// ping runs holdfast ping on a node's machine, with the settings of admin.env. The operator's key does not leave this machine.
func (r *run) ping(place, addr string) *cli.PingResult {
	if place == "" {
		return r.pingHere(addr)
	}
	args := []string{"cli", "ping", "--addr", addr, "--count", "1", "--output", "json", "--tls-server-name", r.admin.Env[connenv.TLSServerName]}
	if r.admin.CA != "" {
		args = append(args, "--tls-ca", "in/ca")
	}
	if value := r.admin.Env[connenv.TLSOn]; value != "" {
		args = append(args, "--tls="+value)
	}
	if r.admin.Env[connenv.TLSCert] != "" {
		args = append(args, keyPairFlags(r.state.Folder.Nodes[r.state.Folder.Peers().Index(place)])...)
	}
	text, err := r.machines[place].do(map[string]string{clusterdir.AdminTokenFile: r.admin.Token, "ca": r.admin.CA}, args...)
	var results []*cli.PingResult
	if json.Unmarshal([]byte(text), &results) != nil || len(results) != 1 {
		return &cli.PingResult{Error: fmt.Sprint("holdfast ping has failed: ", err)}
	}
	return results[0]
}

// pingFromHere is holdfast ping in a shell that has only the variables of admin.env.
func (r *run) pingFromHere(ctx context.Context, addr string) *cli.PingResult {
	if host := hostOf(addr); r.nodeAt(addr) != "" && !connenv.IsLoopback(host) && isThisMachine(ctx, host) {
		return &cli.PingResult{Error: "apply runs on that machine"} // where loopback works, and no firewall applies
	}
	environ := []string{connenv.AuthToken + "=" + r.admin.Token}
	for _, name := range []string{connenv.TLSOn, connenv.TLSCA, connenv.TLSCert, connenv.TLSKey, connenv.TLSServerName} {
		environ = append(environ, name+"="+r.admin.Env[name])
	}
	app := cli.NewApp("apply", environ, io.Discard, io.Discard)
	app.Conn.Addrs = addr
	t, err := app.ResolveTarget("")
	if err != nil {
		return &cli.PingResult{Error: err.Error()}
	}
	return cli.PingAll(ctx, t, 1, 0)[0]
}

// isThisMachine asks for the route to host, and sends it nothing.
func isThisMachine(ctx context.Context, host string) bool {
	conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "udp", net.JoinHostPort(host, "1"))
	if err != nil {
		return false
	}
	defer conn.Close()
	from, to := conn.LocalAddr().(*net.UDPAddr).IP, conn.RemoteAddr().(*net.UDPAddr).IP
	return to.IsLoopback() || to.Equal(from)
}
