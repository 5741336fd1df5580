package config

import "strings"

// settingGroups are the sections of --help and of docs/reference/configuration.md. Each setting is in
// exactly one, named without HOLDFAST_.
var settingGroups = []struct{ heading, names string }{
	{"The ten that matter most", "NATIVE_ADDR HTTP_ADDR NODE PEERS CLUSTER_MODE CLUSTER_SECRET DATA_DIR JOURNAL TOKENS_FILE MAX_LEASE"},
	{"TLS and access", "TLS_CERT TLS_KEY TLS_CA TLS_CLIENT_CA AUTH_TOKEN ALLOW_ANONYMOUS OWNER_ONLY ALLOWED_HOSTS TRUSTED_ORIGINS"},
	{"Leases and waits", "DEFAULT_LEASE REATTACH_GRACE HTTP_MAX_WAIT KEEPALIVE"},
	{"Proxies and NAT", "ADVERTISE_NATIVE ADVERTISE_HTTP HTTP_STANDBY NATIVE_STANDBY TRUSTED_PROXIES BASE_PATH"},
	{"Failover, shutdown and upgrade", "SUSPICION HEARTBEAT REPLICATION START_GRACE PREEMPT TAKEBACK_DELAY STOP_TIMEOUT DRAIN_DELAY MAX_CLUSTER_VERSION"},
	{"Logs, history and dashboard", "LOG_LEVEL LOG_FORMAT AUDIT_PREFIXES HISTORY_BYTES LONG_WAIT_PREFIXES UI"},
	{"Limits", `MAX_KEYS MAX_KEY_BYTES MAX_HOLDERS MAX_OWNER_BYTES MAX_WAITERS MAX_WAITERS_PER_KEY MAX_CONNECTIONS MAX_BUFFER_BYTES
		MAX_CONNECTIONS_PER_ADDRESS MAX_REQUESTS_PER_ADDRESS WS_MESSAGE_RATE MAX_PENDING OUTPUT_LIMIT`},
}

// FlagGroup is one section of --help.
type FlagGroup struct {
	Heading string
	Flags   []string // names of flags that AddFlags defines
}

// FlagGroups returns the flags of all settings, grouped and ordered as in the manual.
func FlagGroups() (groups []FlagGroup) {
	flags := map[string][]string{}
	for _, st := range settingsOf(&Config{}) {
		if !st.isSecret() {
			flags[st.name] = append(flags[st.name], flagForVariable(st.name))
		}
		if st.allowsFile() {
			flags[st.name] = append(flags[st.name], flagForVariable(st.name+"_FILE"))
		}
	}
	for _, g := range settingGroups {
		group := FlagGroup{Heading: g.heading}
		for suffix := range strings.FieldsSeq(g.names) {
			group.Flags = append(group.Flags, flags[envPrefix+"_"+suffix]...)
		}
		groups = append(groups, group)
	}
	return groups
}
