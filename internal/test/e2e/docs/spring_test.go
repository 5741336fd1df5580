//go:build linux

package docs

import (
	"regexp"
	"strings"
	"testing"
)

// The Spring guide's samples are code that Maven runs, on each version of Spring Boot.
func followSpring(t *testing.T, r *reader) {
	const tests = "holdfast-spring-boot-starter/src/test/java/holdfast/spring/boot/"
	indentation := regexp.MustCompile(`(?m)^ +`)
	for sample, file := range map[string]string{
		r.block("class OrderService"): tests + "OrderService.java",
		r.block("CurrentLock"):        tests + "TransactionTest.java",
		r.block("class Scheduler"):    tests + "Scheduler.java",
		r.block("acquireAll"):         tests + "Transfers.java",
		r.block("@JdbcTest"):          "holdfast-spring-boot-starter/src/test/resources/shop/OrderServiceTest.java",
		r.block("spring.lifecycle"):   tests + "LeaderSampleTest.java",
		r.block("@SpringBootTest"):    "example/src/test/java/example/ReportJobTest.java",

		r.block("holdfast.addresses", "locks-1:7620,locks-2:7620,locks-3:7620", ""): tests + "TransactionTest.java",
	} {
		source := indentation.ReplaceAllString(readFile(t, repoRoot+"/clients/java/"+file), "")
		if !strings.Contains(source, indentation.ReplaceAllString(strings.TrimSpace(sample), "")) {
			t.Errorf("%s does not have this sample:\n%s", file, sample)
		}
	}
}
