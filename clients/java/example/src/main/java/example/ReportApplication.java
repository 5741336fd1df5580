package example;

import net.javacrumbs.shedlock.spring.annotation.EnableSchedulerLock;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.scheduling.annotation.EnableScheduling;

/** The starter connects ShedLock to Holdfast. If an instance crashes during a job, its lock expires after {@code lockAtMostFor}. */
@SpringBootApplication
@EnableScheduling
@EnableSchedulerLock(defaultLockAtMostFor = "1m")
public class ReportApplication {
    /** Starts one instance. */
    public static void main(String[] args) {
        SpringApplication.run(ReportApplication.class, args);
    }
}
