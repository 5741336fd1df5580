package example;

import static org.junit.jupiter.api.Assertions.assertEquals;

import holdfast.junit.HoldfastTestConfiguration;
import holdfast.junit.TestServer;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.annotation.Import;

@SpringBootTest(properties = "report.period-ms=60000")
@Import(HoldfastTestConfiguration.class)
class ReportJobTest {
    @Test
    void keepsTheLockAfterARun(@Autowired ReportJob job, @Autowired TestServer server) throws InterruptedException {
        job.run();
        assertEquals(1, server.holders("report").size());
    }
}
