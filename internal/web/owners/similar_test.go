package owners

import (
	"strconv"
	"strings"
	"testing"
)

func TestMostSimilar(t *testing.T) {
	labels := labelSet{}
	for label := range strings.FieldsSeq("report reports nightly-report web-1/billing:4711 отчёт db 12345 w-1 w-2 w-3 w-4 w-5 w-6") {
		labels.add(label)
	}
	for name, want := range map[string]string{
		"REPORT":           "report reports nightly-report",
		"reprot":           "report reports",
		"rport":            "report",
		"report@cron-3":    "report",
		"billing":          "web-1/billing:4711",
		"web-1/billing:98": "web-1/billing:4711",
		"ОТЧЕТ":            "отчёт",
		"w-7":              "w-1 w-2 w-3 w-4 w-5",
		"DB":               "db",
		"e":                "",
		"9":                "",
		"zebra":            "",
	} {
		if got := strings.Join(mostSimilar(name, labels, labels), " "); got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
}

func TestLabelSetIsBounded(t *testing.T) {
	labels := labelSet{}
	for i := range maxLabels + 1 {
		labels.add(strconv.Itoa(i))
	}
	if len(labels) != maxLabels {
		t.Errorf("%d labels", len(labels))
	}
}
