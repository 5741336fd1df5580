package holdfast.spring.boot;

import static holdfast.testing.Cluster.await;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.springframework.core.ResolvableType.forClassWithGenerics;

import holdfast.Holdfast;
import io.micrometer.core.instrument.MeterRegistry;
import java.time.Duration;
import java.time.Instant;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.locks.Lock;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import org.junit.jupiter.api.Test;
import org.springframework.context.annotation.Bean;
import org.springframework.core.ParameterizedTypeReference;
import org.springframework.integration.support.locks.DefaultLockRegistry;
import org.springframework.integration.support.locks.DistributedLock;
import org.springframework.integration.support.locks.LockRegistry;

/** Which beans the starter provides. */
class BeansTest extends ApplicationTestBase {
    static class OwnBeans extends Plain {
        @Bean
        Holdfast ownClient() {
            return server.builder().build();
        }

        @Bean
        LockProvider ownProvider() {
            return configuration -> Optional.empty();
        }

        @Bean
        LockRegistry<Lock> ownRegistry() {
            return new DefaultLockRegistry();
        }
    }

    static class OwnClient extends Plain {
        @Bean
        Holdfast ownClient(HoldfastMetrics metrics) {
            return server.builder().observer(metrics::record).build();
        }

        @Bean
        String holdfastHealthContributor() {
            return "only its name matters";
        }
    }

    static class TwoClients extends Plain {
        @Bean
        Holdfast first() {
            return server.builder().build();
        }

        @Bean
        Holdfast second() {
            return server.builder().build();
        }
    }

    @Test
    void providesBothAdapters() throws Exception {
        try (var application = start(Plain.class, "holdfast.keyPrefix=shop/")) {
            Holdfast client = application.getBean(Holdfast.class);
            LockConfiguration job = new LockConfiguration(Instant.now(), "job", Duration.ofMinutes(1), Duration.ZERO);
            SimpleLock jobLock = application.getBean(LockProvider.class).lock(job).orElseThrow();
            assertEquals(1, client.holders("shop/job").total());
            jobLock.unlock();
            assertEquals(0, application.getBeanNamesForType(forClassWithGenerics(LockRegistry.class, DistributedLock.class)).length);
            Lock orderLock = application.getBeanProvider(new ParameterizedTypeReference<LockRegistry<Lock>>() {}).getObject().obtain("order");
            orderLock.lock();
            assertEquals(1, client.holders("shop/order").total());
            orderLock.unlock();
        }
    }

    @Test
    void prefersTheApplicationsBeans() {
        try (var application = start(OwnBeans.class, "holdfast.own-property=1")) {
            assertEquals(Set.of("ownClient"), application.getBeansOfType(Holdfast.class).keySet());
            assertEquals(Set.of("ownProvider"), application.getBeansOfType(LockProvider.class).keySet());
            assertEquals(Set.of("ownRegistry"), application.getBeansOfType(LockRegistry.class).keySet());
            assertTrue(application.containsBean("holdfastHealthIndicator"));
            assertNull(application.getBean(MeterRegistry.class).find("holdfast.lock.losses").counter());
        }
    }

    @Test
    void doesNotChooseBetweenTwoClients() {
        try (var application = start(TwoClients.class)) {
            assertEquals(Map.of(), application.getBeansOfType(LockProvider.class));
        }
    }

    @Test
    void ownClientGetsTheAdaptersAndCanFeedTheMetrics() throws Exception {
        try (var application = start(OwnClient.class, "holdfast.own-property=1")) {
            assertEquals(Set.of("holdfastLockProvider"), application.getBeansOfType(LockProvider.class).keySet());
            assertEquals(Set.of("holdfastLockRegistry"), application.getBeansOfType(LockRegistry.class).keySet());
            assertFalse(application.containsBean("holdfastHealthIndicator"));
            application.getBean(Holdfast.class).acquire("own").close();
            await("the hold", () -> application.getBean(MeterRegistry.class).get("holdfast.lock.hold").timer().count() == 1);
        }
    }
}
