import static org.junit.jupiter.api.Assertions.assertEquals;

import holdfast.junit.HoldfastTestConfiguration;
import holdfast.spring.boot.CurrentLock;
import holdfast.spring.boot.HoldfastLock;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;

/** Uses what release 3dac964 added to the Spring Boot starter. */
public final class Kit {
    @EnableAutoConfiguration
    @Import({HoldfastTestConfiguration.class, Orders.class})
    static class Application {
        @Bean
        Shards shards() {
            return new Shards();
        }
    }

    public static class Shards {
        public long of(long id) {
            return id % 4;
        }
    }

    @Retention(RetentionPolicy.RUNTIME)
    @HoldfastLock(key = "shards/#{@shards.of(#a0)}", maxWait = "0s")
    public @interface ShardLock {}

    public static class Orders {
        @ShardLock
        public String update(long id) {
            return CurrentLock.grant().key();
        }
    }

    public static void main(String[] args) {
        try (ConfigurableApplicationContext context = SpringApplication.run(Application.class)) {
            assertEquals("shards/3", context.getBean(Orders.class).update(7));
        }
    }
}
