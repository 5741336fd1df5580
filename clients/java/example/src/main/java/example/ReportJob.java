package example;

import net.javacrumbs.shedlock.spring.annotation.SchedulerLock;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.stereotype.Component;

/** A job that every instance schedules, and that runs on the one that gets the lock. */
@Component
public class ReportJob {
    private final String instance;
    private final long workMillis;

    ReportJob(@Value("${report.instance}") String instance, @Value("${report.work-ms}") long workMillis) {
        this.instance = instance;
        this.workMillis = workMillis;
    }

    /** The lock stays held for 90% of the period, so that an instance whose timer fires later does not repeat the run. */
    @Scheduled(fixedRateString = "${report.period-ms}")
    @SchedulerLock(name = "report", lockAtLeastFor = "#{${report.period-ms} * 9 / 10}")
    public void run() throws InterruptedException {
        System.out.println("report ran on " + instance + " at " + System.currentTimeMillis());
        Thread.sleep(workMillis);
        System.out.println("report finished on " + instance + " at " + System.currentTimeMillis());
    }
}
