package config

import (
	"fmt"
	"regexp"
	"strings"

	"holdfast/internal/base/typo"
)

const adviceListen = "the server listens on HOLDFAST_NATIVE_ADDR and HOLDFAST_HTTP_ADDR"

// adviceByTopic says which settings do what a guessed name stands for. The setting that is spelled
// most alike often does something else: HOLDFAST_SECRET is meant to keep clients out, and
// HOLDFAST_CLUSTER_SECRET does not. The patterns match words without the prefix, and the first match counts.
var adviceByTopic = []struct {
	pattern *regexp.Regexp
	advice  string
}{
	{regexp.MustCompile(`\b(TLS|MTLS|SSL|HTTPS|CERT|CA)\b|^KEY$`),
		"the files in HOLDFAST_TLS_CERT and HOLDFAST_TLS_KEY turn TLS on; HOLDFAST_TLS_CA verifies peers, and HOLDFAST_TLS_CLIENT_CA clients"},
	{regexp.MustCompile(`\b(ELECTION|FAILOVER|HEARTBEAT|PEER|RAFT) TIMEOUT\b`),
		"HOLDFAST_SUSPICION is the failure-detection timeout"},
	{regexp.MustCompile(`\b(TTL|LEASE)\b|^((DEFAULT|LOCK|MAX|WAIT) )?(TIMEOUT|WAIT)$`),
		"a lock expires after HOLDFAST_DEFAULT_LEASE unless its client requests another lease, up to HOLDFAST_MAX_LEASE; each client chooses how long it waits"},
	{regexp.MustCompile(`\b(AUTH|PASS|PASSWORD|SECRET|TOKEN|API KEY|USERNAME)\b|^USER$`),
		"clients authenticate with HOLDFAST_AUTH_TOKEN or HOLDFAST_AUTH_TOKEN_FILE (full access) or HOLDFAST_TOKENS_FILE (limited tokens), and peers with HOLDFAST_CLUSTER_SECRET or HOLDFAST_CLUSTER_SECRET_FILE"},
	{regexp.MustCompile(`\b(NODES|SERVERS|MEMBERS|JOIN)\b|^(HOSTS|CLUSTER)$`),
		"HOLDFAST_PEERS lists the nodes of a cluster, HOLDFAST_NODE names this one, and HOLDFAST_CLUSTER_MODE is priority or raft"},
	{regexp.MustCompile(`^PROXY$`), "HOLDFAST_TRUSTED_PROXIES lists the proxies in front of the node"},
	{regexp.MustCompile(`^(HTTP )?ADDRS$`), adviceListen + ", and HOLDFAST_PEERS lists the nodes of a cluster"},
	{regexp.MustCompile(`^(LISTEN|BIND) ADDR(ESS)?$`), adviceListen},
	{regexp.MustCompile(`^(DEBUG|VERBOSE|LOG (FILE|DIR|PATH))$`),
		"the log goes to standard error, and HOLDFAST_LOG_LEVEL=debug logs the most"},
	{regexp.MustCompile(`^((RAFT|JOURNAL) (DIR|PATH)|PATH|STORAGE|PERSIST\w*)$`),
		"HOLDFAST_DATA_DIR is the data directory, where the locks are stored"},
	{regexp.MustCompile(`^MODE$`), "HOLDFAST_CLUSTER_MODE is priority or raft"},
}

// adviceFor returns the advice for the topic of a variable's name, or "".
func adviceFor(name string) string {
	words := strings.ReplaceAll(strings.TrimPrefix(strings.ToUpper(name), envPrefix+"_"), "_", " ")
	for _, topic := range adviceByTopic {
		if topic.pattern.MatchString(words) {
			return topic.advice
		}
	}
	return ""
}

// limitedTokenPattern matches guessed names for several tokens, or for one with limited rights.
var limitedTokenPattern = regexp.MustCompile(`(?i)TOKENS|(READ|VIEW|METRICS|MONITOR|SCOPE|LIMITED).*TOKEN|TOKEN.*(READ|SCOPE|PREFIX)`)

// advise returns what to set instead of an unknown variable that resembles suggestion. Unless it
// is a plain typo, the suggestion comes with its description, because it may do something else.
func (s *Settings) advise(name, suggestion string) string {
	if limitedTokenPattern.MatchString(name) { // before spelling: HOLDFAST_AUTH_TOKEN_FILE is close, but grants full access
		return "did you mean HOLDFAST_TOKENS_FILE? It names the file of limited tokens that 'holdfast token' writes"
	}
	question := fmt.Sprintf("did you mean %s?", suggestion)
	distance := typo.Count(strings.ToUpper(name), suggestion, 1)
	if distance == 0 || (distance == 1 && suggestion != "HOLDFAST_NODE") { // NODES and MODE are words of their own
		return question
	}
	if advice := adviceFor(name); advice != "" {
		return advice
	}
	for _, st := range s.settings {
		if st.name == suggestion && distance > 1 {
			return fmt.Sprintf("%s (%s)", question, st.field.Tag.Get("desc"))
		}
	}
	return question
}

// AdviceForFlag returns what to set instead of an unknown flag, or "".
func AdviceForFlag(flag string) string {
	s := &Settings{settings: settingsOf(&Config{})}
	name := envPrefix + "_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
	if addressVarPattern.MatchString(name) {
		return adviceListen
	}
	if suggestion := suggestName(name, s.variableNames()); suggestion != "" {
		return s.advise(name, suggestion)
	}
	return adviceFor(name)
}
