package history

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"holdfast/internal/locks"
)

func TestResourceReachesPeersAndTheAuditLog(t *testing.T) {
	longest := strings.Repeat("x", locks.MaxResourceLength) + "*"
	var batch Batch
	batch.Add(&locks.Ending{Key: []byte("lab"), Origin: &locks.Origin{Identity: "ci", Resource: longest}, Reason: locks.ByTimeout, At: second, Weight: 1})
	batch.Add(&locks.Ending{Key: []byte("lab"), Origin: &locks.Origin{Resource: "pixel-1"}, Token: 8, Reason: locks.ByRelease, At: 2 * second, Weight: 1})
	source, s := storeWith(), storeWith()
	source.Add(batch)
	if err := s.Import(bytes.NewReader(exportOf(t, source)), 100*second); err != nil {
		t.Fatal(err)
	}
	got, _ := s.Find(Query{Limit: 10})
	if len(got) != 2 || got[0].Resource != "pixel-1" || got[0].Weight != 1 || got[0].Slot != 0 || got[1].Resource != longest || got[1].Identity != "ci" {
		t.Fatalf("got %+v", got)
	}
	var out strings.Builder
	err := slog.NewJSONHandler(&out, nil).Handle(t.Context(), auditLine(got[0]))
	if err != nil || !strings.Contains(out.String(), `"resource":"pixel-1"`) {
		t.Errorf("%s, %v", &out, err)
	}
}
