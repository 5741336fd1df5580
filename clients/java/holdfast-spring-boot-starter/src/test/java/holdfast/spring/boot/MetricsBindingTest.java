package holdfast.spring.boot;

import static holdfast.testing.Cluster.await;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;

import holdfast.Holdfast;
import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.Metrics;
import io.micrometer.core.instrument.config.MeterFilter;
import io.micrometer.core.instrument.simple.SimpleMeterRegistry;
import org.aopalliance.intercept.MethodInterceptor;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.aop.Advisor;
import org.springframework.aop.support.DefaultPointcutAdvisor;
import org.springframework.aop.support.annotation.AnnotationMatchingPointcut;
import org.springframework.beans.factory.config.BeanDefinition;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Role;
import org.springframework.context.support.GenericApplicationContext;

/** When and where the meters are registered. */
class MetricsBindingTest extends ApplicationTestBase {
    @interface Locked {}

    /** Spring creates an advisor, and so the client, before the post-processor that configures a registry. */
    static class WithAdvisor extends Plain {
        @Bean
        @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
        static Advisor locked(Holdfast holdfast) throws InterruptedException {
            holdfast.acquire("migration").close();
            MethodInterceptor advice = call -> call.proceed();
            return new DefaultPointcutAdvisor(AnnotationMatchingPointcut.forMethodAnnotation(Locked.class), advice);
        }
    }

    static class OwnClient extends WithAdvisor {
        @Bean
        Holdfast ownClient(HoldfastMetrics metrics) {
            return server.builder().observer(metrics::record).build();
        }
    }

    static class OwnMetrics extends WithAdvisor {
        @Bean
        HoldfastMetrics ownMetrics(MeterRegistry registry) {
            return new HoldfastMetrics(registry);
        }
    }

    /** A registry needs its filters, as it does its customizers. */
    static class RegistryThatNeedsTheClient extends Plain {
        @Bean
        MeterFilter filter(Holdfast holdfast) throws InterruptedException {
            holdfast.acquire("migration").close();
            return MeterFilter.accept();
        }
    }

    @ImportAutoConfiguration(HoldfastAutoConfiguration.class)
    static class WithoutActuator {}

    static class OwnRegistry extends WithoutActuator {
        @Bean
        MeterRegistry registry() {
            return new SimpleMeterRegistry();
        }
    }

    /** A child context, as of a Feign client, can be refreshed while its parent still creates beans. */
    static class ChildDuringTheStart extends Plain {
        @Bean
        Boolean metersAfterTheChild(ApplicationContext parent, Holdfast holdfast, MeterRegistry registry) {
            try (var child = new GenericApplicationContext(parent)) {
                child.refresh();
            }
            return !registry.find("holdfast.lock.hold").meters().isEmpty();
        }
    }

    @ParameterizedTest
    @ValueSource(classes = {WithAdvisor.class, OwnClient.class, OwnMetrics.class, RegistryThatNeedsTheClient.class})
    void earlyClientLeavesTheRegistryAloneAndItsLocksAreCounted(Class<?> source) {
        try (var application = start(source, "management.metrics.tags.team=shop")) {
            MeterRegistry registry = application.getBean(MeterRegistry.class);
            assertFalse(registry.find("jvm.memory.used").tag("team", "shop").meters().isEmpty());
            await("the hold", () -> registry.get("holdfast.lock.hold").tag("team", "shop").timer().count() > 0);
            assertEquals(1, registry.get("holdfast.lock.wait").tag("outcome", "acquired").timer().count());
        }
    }

    @Test
    void refreshOfAChildContextDoesNotRegisterTheMeters() {
        try (var application = start(ChildDuringTheStart.class)) {
            assertFalse(application.getBean("metersAfterTheChild", Boolean.class));
            assertEquals(1, application.getBean(MeterRegistry.class).find("holdfast.lock.hold").meters().size());
        }
    }

    @Test
    void lazyApplicationHasTheMeters() throws Exception {
        try (var application = start(Plain.class, "spring.main.lazy-initialization=true")) {
            application.getBean(Holdfast.class).acquire("lazy").close();
            await("the hold", () -> application.getBean(MeterRegistry.class).get("holdfast.lock.hold").timer().count() == 1);
        }
    }

    @Test
    void withoutActuatorTheApplicationsRegistryIsUsed() throws Exception {
        try (var application = start(OwnRegistry.class)) {
            application.getBean(Holdfast.class).acquire("own").close();
            await("the hold", () -> application.getBean(MeterRegistry.class).get("holdfast.lock.hold").timer().count() == 1);
        }
    }

    @Test
    void withoutARegistryTheGlobalOneIsUsed() throws Exception {
        MeterRegistry registry = new SimpleMeterRegistry();
        Metrics.addRegistry(registry);
        try (var application = start(WithoutActuator.class)) {
            application.getBean(Holdfast.class).acquire("global").close();
            await("the hold", () -> registry.get("holdfast.lock.hold").timer().count() == 1);
        } finally {
            Metrics.removeRegistry(registry);
            Metrics.globalRegistry.clear();
        }
    }
}
