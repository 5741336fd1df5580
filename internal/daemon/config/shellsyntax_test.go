package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestOnlyExpansion(t *testing.T) {
	for value, want := range map[string]bool{
		"$(cat /etc/private)": true, "`cat /etc/private`": true, "private-horse-battery, ${OLD_SECRET}": true,
		"${TOKEN:-private}": true, "$private_k8s_token": true, "${{ secrets.private }}": true,
		"$K8SCLUSTERSECRET": true, "$$HOLDFASTSECRET": true, " $LOCK_SERVER_TOKEN${private};": true,

		"k7$Qm2-private": false, "$k7Qm2x9private": false, "$Qm#k7(private)": false,
		"$2b$12$private": false, "private-${STAGE}": false,
	} {
		if got := isOnlyExpansion("HOLDFAST_CLUSTER_SECRET", value); got != want {
			t.Errorf("%q: got %t", value, got)
		}
	}
	if isOnlyExpansion("HOLDFAST_AUTH_TOKEN", "private-k7Qm2,$ab") {
		t.Error("an auth token was split at its comma")
	}
}

func TestSecretThatOnlyAShellWouldExpandIsRefused(t *testing.T) {
	for _, vars := range [][]string{
		{"HOLDFAST_AUTH_TOKEN=${horse_battery}"},
		{"HOLDFAST_CLUSTER_SECRET_FILE=" + writeTempFile(t, "$(openssl rand horse)\n"), remotePeersEnv, behindProxyEnv, "HOLDFAST_NODE=n1"},
	} {
		if got := fmt.Sprint(loadEnv(t, vars...).Problems); !strings.Contains(got, "easy to guess") || strings.Contains(got, "horse") {
			t.Errorf("%s: %s", vars[0], got)
		}
	}
}

func TestShellSyntaxInLoadedSettings(t *testing.T) {
	inFile := func(content string) string { return "HOLDFAST_CLUSTER_SECRET_FILE=" + writeTempFile(t, content) }
	for _, c := range []struct{ variable, want string }{
		{`HOLDFAST_AUTH_TOKEN="correct-horse-battery"`, "seems to include shell syntax"},
		{inFile("'correct-horse-battery'\r\n"), "seems to include shell syntax"},
		{inFile("-n correct-horse-battery\n"), "seems to include shell syntax"},
		{inFile(`correct-horse-battery\n`), "seems to include shell syntax"},
		{"HOLDFAST_AUDIT_PREFIXES=$TEAM/", `"$TEAM/" is used literally`},
		{"HOLDFAST_AUDIT_PREFIXES=jobs/ # billing", "# starts a comment only"},
		{"HOLDFAST_AUDIT_PREFIXES=jobs/{a,b}/", "braces"},
		{`HOLDFAST_AUDIT_PREFIXES=a/,"b/"`, "the quotes"},
		{"HOLDFAST_DATA_DIR=~/data", "~ is not the home directory"},
		{"HOLDFAST_DATA_DIR=/data;", "the semicolon"},
		{"HOLDFAST_DATA_DIR=/me@$horse", "its value is used literally: variables"},
		{`HOLDFAST_AUTH_TOKEN=k7$Qm2#horse'~;`, ""},
	} {
		s := loadEnv(t, c.variable)
		if strings.Contains(c.variable, "CLUSTER_SECRET") {
			s = loadEnv(t, c.variable, remotePeersEnv, behindProxyEnv, "HOLDFAST_NODE=n1")
		}
		got := strings.Join(s.Warnings, "\n")
		if len(s.Problems) > 0 || strings.Contains(got, "literal") != (c.want != "") || !strings.Contains(got, c.want) || strings.Contains(got, "horse") {
			t.Errorf("%s: problems %q, warnings %q", c.variable, s.Problems, got)
		}
	}
}
