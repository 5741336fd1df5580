package keycmd

import (
	"encoding/json"
	"errors"
	"regexp"
	"strings"
	"testing"

	"holdfast/cmd/holdfast/internal/cli"
	"holdfast/cmd/holdfast/internal/httpapi"
)

func TestTruncatedDeadlockOutput(t *testing.T) {
	const cycle = `"cycle":[{"owner":"a","key":"x"},{"owner":"b","key":"y"}]`
	for response, want := range map[string]string{
		`{"total":1,"items":[{"owners":["a","b"],` + cycle + `}]}`:                  `\n2 owners, .*\n.*\n  b waits for y, blocked by a\n$`,
		`{"total":1,"items":[{"owners":["a","b"],"truncated":true,` + cycle + `}]}`: `\nat least 2 owners, .*\n.*blocked by b\n  b waits for y\n  … .*shortened.*\n$`,
	} {
		var all httpapi.Deadlocks
		var out strings.Builder
		if err := errors.Join(json.Unmarshal([]byte(response), &all), writeDeadlocks(cli.NewApp("test", nil, &out, &out), &all)); err != nil {
			t.Fatal(err)
		}
		if !regexp.MustCompile(want).MatchString(out.String()) {
			t.Errorf("no %q in\n%s", want, &out)
		}
	}
}
