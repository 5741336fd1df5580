package example;

import holdfast.Holdfast;
import holdfast.shedlock.HoldfastLockProvider;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.spring.annotation.EnableSchedulerLock;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.scheduling.annotation.EnableScheduling;

/** Connects ShedLock to Holdfast. If an instance crashes during a job, its lock expires after {@code lockAtMostFor}. */
@SpringBootApplication
@EnableScheduling
@EnableSchedulerLock(defaultLockAtMostFor = "1m")
public class ReportApplication {
    /** Starts one instance. */
    public static void main(String[] args) {
        SpringApplication.run(ReportApplication.class, args);
    }

    /** Reads HOLDFAST_ADDRS and the other variables. Spring closes the client at shutdown. */
    @Bean
    Holdfast holdfast() {
        return Holdfast.builder().fromEnv().build();
    }

    @Bean
    LockProvider lockProvider(Holdfast holdfast) {
        return new HoldfastLockProvider(holdfast);
    }
}
