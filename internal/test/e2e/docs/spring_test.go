//go:build linux

package docs

import (
	"regexp"
	"strings"
	"testing"
)

// The samples of the Spring guide and of the starter's reference are code that Maven runs.
func followSpring(t *testing.T, r *reader) {
	const tests = "holdfast-spring-boot-starter/src/test/java/holdfast/spring/boot/"
	reference := newReader(t, repoRoot+"/docs/reference/spring-boot.md")
	indentation := regexp.MustCompile(`(?m)^ +`)
	for sample, file := range map[string]string{
		r.block("class OrderService"): tests + "OrderService.java",
		r.block("CurrentLock"):        tests + "TransactionTest.java",
		r.block("@Retryable"):         tests + "TransactionTest.java",
		r.block("acquireAll"):         tests + "Transfers.java",
		r.block("@SpringBootTest"):    "example/src/test/java/example/ReportJobTest.java",

		reference.block("spring.lifecycle"): tests + "LeaderSampleTest.java",

		r.block("holdfast.addresses", "locks-1:7620,locks-2:7620,locks-3:7620", ""): tests + "TransactionTest.java",
	} {
		source := indentation.ReplaceAllString(readFile(t, repoRoot+"/clients/java/"+file), "")
		if !strings.Contains(source, indentation.ReplaceAllString(strings.TrimSpace(sample), "")) {
			t.Errorf("%s does not have this sample:\n%s", file, sample)
		}
	}
}
