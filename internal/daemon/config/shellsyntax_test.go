package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestShellSyntaxInASystemdFile(t *testing.T) {
	const token, cluster, refused = "HOLDFAST_AUTH_TOKEN=", "HOLDFAST_CLUSTER_SECRET=", "easy to guess; use the secret itself"
	for _, c := range []struct{ content, problem, warning string }{
		{cluster + "$(cat /etc/private)", refused, ""},
		{cluster + `"$(cat "/etc/private")"`, refused, ""},
		{cluster + "`cat /etc/private`", refused, ""},
		{cluster + "$(</etc/private) # shared\r", refused, ""},
		{cluster + `"${private}" #shared`, refused, ""},
		{cluster + "private-horse-battery, ${OLD_SECRET}", refused, ""},
		{token + "${TOKEN:-private}", refused, ""},
		{token + "$private_k8s_token", refused, ""},
		{token + "${{ secrets.private }}", refused, ""},
		{token + "$K8SCLUSTERSECRET", refused, ""},
		{token + "$$HOLDFASTSECRET", refused, ""},
		{"\n" + token + " $LOCK_SERVER_TOKEN${private};", "line 2: HOLDFAST_AUTH_TOKEN: systemd expands no", ""},

		{token + "'${private_token}'", "", ""},
		{token + "${private_token}\n" + token + "private-horse-battery", "", ""},
		{token + "k7$Qm2-private", "", ""},
		{token + "$k7Qm2x9private", "", ""},
		{token + "$Qm#k7(private)", "", ""},
		{token + "private-k7Qm2,$ab", "", ""},
		{token + "$2b$12$private", "", ""},
		{"OTHER=$(cat private)\nHOLDFAST_UNKNOWN=${private}", "", ""},
		{"HOLDFAST_AUDIT_PREFIXES='$SYS/'", "", ""},
		{`HOLDFAST_AUDIT_PREFIXES="jobs/*, {a},{b}#1"`, "", ""},

		{token + "private-${STAGE}", "", "HOLDFAST_AUTH_TOKEN: the secret seems to include shell syntax"},
		{cluster + "private-horse-battery # shared", "", "seems to include shell syntax"},
		{cluster + "'private-horse-battery' #shared", "", "seems to include shell syntax"},
		{"HOLDFAST_AUTH_TOKEN_FILE=$DIR/private", "", "its value is used literally: variables"},
		{"HOLDFAST_PEERS=n1=http://me:$private@n1", "", "its value is used literally: variables"},
		{"HOLDFAST_DATA_DIR=/var/lib/holdfast/$HOSTNAME", "", `line 1: HOLDFAST_DATA_DIR: "/var/lib/holdfast/$HOSTNAME" is used literally`},
		{"HOLDFAST_DATA_DIR=~/data", "", "~ is not the home directory"},
		{"HOLDFAST_DATA_DIR=/data;", "", "the semicolon"},
		{"HOLDFAST_AUDIT_PREFIXES=jobs/ # billing", "", `"jobs/ # billing" is used literally: # starts a comment only`},
		{"HOLDFAST_AUDIT_PREFIXES=jobs/{a,b}/", "", "braces"},
		{`HOLDFAST_AUDIT_PREFIXES=a/,"b/"`, "", "the quotes"},
	} {
		file, err := ReadSystemdFile(writeTempFile(t, c.content+"\n"))
		if err != nil {
			t.Fatal(err)
		}
		problem, warnings := fmt.Sprint(file.Problem), fmt.Sprint(file.Warnings)
		if (file.Problem == nil) != (c.problem == "") || !strings.Contains(problem, c.problem) ||
			(file.Warnings == nil) != (c.warning == "") || !strings.Contains(warnings, c.warning) {
			t.Errorf("%q: problem %s, warnings %s", c.content, problem, warnings)
		}
		if strings.Contains(strings.ReplaceAll(problem+warnings, "/private/var/", ""), "private") { // macOS has its files there
			t.Errorf("%q shows a secret: %s %s", c.content, problem, warnings)
		}
	}
}

func TestSecretThatOnlyAShellWouldExpandIsRefused(t *testing.T) {
	for _, vars := range [][]string{
		{"HOLDFAST_AUTH_TOKEN=${horse_battery}"},
		{"HOLDFAST_CLUSTER_SECRET_FILE=" + writeTempFile(t, "$(openssl rand horse)\n"), remotePeersEnv, "HOLDFAST_NODE=n1"},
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
		{`HOLDFAST_AUTH_TOKEN=k7$Qm2#horse'~;`, ""},
	} {
		s := loadEnv(t, c.variable)
		if strings.Contains(c.variable, "CLUSTER_SECRET") {
			s = loadEnv(t, c.variable, remotePeersEnv, "HOLDFAST_NODE=n1")
		}
		got := strings.Join(s.Warnings, "\n")
		if len(s.Problems) > 0 || strings.Contains(got, "literal") != (c.want != "") || !strings.Contains(got, c.want) || strings.Contains(got, "horse") {
			t.Errorf("%s: problems %q, warnings %q", c.variable, s.Problems, got)
		}
	}
}
