package clusterdir

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"holdfast/cmd/holdfast/internal/rollout"
	"holdfast/internal/base/parse"
)

// Admin is how the operator connects to the cluster.
type Admin struct {
	Token string
	Env   map[string]string // the variables of AdminEnvFile
	CA    string            // the content of the file that HOLDFAST_TLS_CA names
}

// ReadAdmin reads AdminTokenFile and AdminEnvFile. A TLS file that is not where the latter says, because
// the folder has moved or a shell would expand the path, is taken from dir.
func ReadAdmin(dir string) (a Admin, err error) {
	token, err := ReadFile(dir, AdminTokenFile)
	if err != nil {
		return a, err
	}
	env, err := ReadFile(dir, AdminEnvFile)
	if err != nil {
		return a, fmt.Errorf("%w; it must set HOLDFAST_ADDRS and HOLDFAST_TLS_CA as a client does", err)
	}
	a = Admin{Token: parse.Trim(token), Env: rollout.ValidLines(strings.NewReplacer("$", "", `'\''`, "").Replace(env))}
	for _, name := range []string{"HOLDFAST_TLS_CA", "HOLDFAST_TLS_CERT", "HOLDFAST_TLS_KEY"} {
		if _, err := os.Stat(a.Env[name]); err != nil && a.Env[name] != "" {
			a.Env[name] = filepath.Join(dir, filepath.Base(a.Env[name]))
		}
	}
	if file := a.Env["HOLDFAST_TLS_CA"]; file != "" {
		if a.CA, err = ReadFile(file); err != nil {
			return a, fmt.Errorf("%w; correct HOLDFAST_TLS_CA in %s", err, AdminEnvFile)
		}
	}
	return a, nil
}
