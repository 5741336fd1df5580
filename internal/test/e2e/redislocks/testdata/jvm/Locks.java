import io.lettuce.core.RedisURI;
import io.lettuce.core.ScriptOutputType;
import io.lettuce.core.SetArgs;
import io.lettuce.core.api.sync.RedisCommands;
import java.net.URI;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.TimeUnit;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.provider.redis.spring.RedisLockProvider;
import org.springframework.data.redis.connection.RedisConnectionFactory;
import org.springframework.data.redis.connection.RedisStandaloneConfiguration;
import org.springframework.data.redis.connection.jedis.JedisConnectionFactory;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;
import org.springframework.data.redis.core.StringRedisTemplate;
import org.springframework.integration.redis.util.RedisLockRegistry;
import redis.clients.jedis.RedisClient;
import redis.clients.jedis.params.SetParams;

/** Usage: Locks LIBRARY URL locks|errors CODE|multi. Runs that check with that library. */
public class Locks {
    static final long TTL = 100_000;
    static final String IF_OWNED = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call(%s) end return 0";
    static final String EXTEND = IF_OWNED.formatted("'pexpire', KEYS[1], ARGV[2]");
    static final String RELEASE = IF_OWNED.formatted("'del', KEYS[1]");

    static String library, url, check, code;

    public static void main(String[] args) {
        library = args[0];
        url = args[1];
        check = args[2];
        code = args.length > 3 ? args[3] : null;
        // The clients' threads would keep the JVM alive.
        try {
            switch (library) {
                case "jedis" -> plain(new JedisClient(), new JedisClient());
                case "lettuce" -> plain(new LettuceClient(), new LettuceClient());
                case "shedlock-jedis", "shedlock-lettuce" -> shedLock();
                case "spring-integration-jedis", "spring-integration-lettuce" -> springIntegration();
                default -> throw new IllegalArgumentException(library);
            }
        } catch (Throwable failure) {
            failure.printStackTrace();
            System.exit(1);
        }
        System.out.println("passed");
        System.exit(0);
    }

    static void want(String what, Object got, Object want) {
        if (!Objects.equals(got, want)) {
            throw new AssertionError(what + ": got " + got + ", want " + want);
        }
    }

    static void wantTtl(String what, long got, long above, long atMost) {
        if (got <= above || got > atMost) {
            throw new AssertionError(what + ": the TTL is " + got + ", want more than " + above + " and at most " + atMost);
        }
    }

    static void raises(String code, Runnable action) {
        try {
            action.run();
        } catch (RuntimeException error) {
            for (Throwable cause = error; cause != null; cause = cause.getCause()) {
                if (String.valueOf(cause.getMessage()).startsWith(code + " ")) {
                    return;
                }
            }
            throw error;
        }
        throw new AssertionError("got no error instead of " + code);
    }

    /** What a hand-written lock needs from a client. */
    interface Client {
        boolean acquire(String key, String owner);

        long eval(String script, String key, String... args);

        String get(String key);

        long pttl(String key);

        void acquireAndDeleteInTransaction(String acquired, String deleted);
    }

    static class JedisClient implements Client {
        final RedisClient jedis = RedisClient.create(URI.create(url));

        public boolean acquire(String key, String owner) {
            return "OK".equals(jedis.set(key, owner, SetParams.setParams().nx().px(TTL)));
        }

        public long eval(String script, String key, String... args) {
            return (Long) jedis.eval(script, List.of(key), List.of(args));
        }

        public String get(String key) {
            return jedis.get(key);
        }

        public long pttl(String key) {
            return jedis.pttl(key);
        }

        public void acquireAndDeleteInTransaction(String acquired, String deleted) {
            try (var transaction = jedis.multi()) {
                transaction.set(acquired, "inside", SetParams.setParams().nx().px(TTL));
                transaction.del(deleted);
                transaction.exec();
            }
        }
    }

    static class LettuceClient implements Client {
        final RedisCommands<String, String> lettuce = io.lettuce.core.RedisClient.create(url).connect().sync();

        public boolean acquire(String key, String owner) {
            return "OK".equals(lettuce.set(key, owner, SetArgs.Builder.nx().px(TTL)));
        }

        public long eval(String script, String key, String... args) {
            return lettuce.<Long>eval(script, ScriptOutputType.INTEGER, new String[] {key}, args);
        }

        public String get(String key) {
            return lettuce.get(key);
        }

        public long pttl(String key) {
            return lettuce.pttl(key);
        }

        public void acquireAndDeleteInTransaction(String acquired, String deleted) {
            lettuce.multi();
            lettuce.set(acquired, "inside", SetArgs.Builder.nx().px(TTL));
            lettuce.del(deleted);
            lettuce.exec();
        }
    }

    static void plain(Client first, Client second) {
        switch (check) {
            case "locks" -> {
                String key = library + ":job";
                want("acquire", first.acquire(key, "first"), true);
                want("acquire of a held lock", second.acquire(key, "second"), false);
                want("extension by another", second.eval(EXTEND, key, "second", "1"), 0L);
                want("release by another", second.eval(RELEASE, key, "second"), 0L);
                want("holder", second.get(key), "first");
                wantTtl("acquire", second.pttl(key), TTL / 2, TTL);
                want("extension", first.eval(EXTEND, key, "first", String.valueOf(3 * TTL)), 1L);
                wantTtl("extension", second.pttl(key), 2 * TTL, 3 * TTL);
                want("release", first.eval(RELEASE, key, "first"), 1L);
                want("holder after the release", second.get(key), null);
                want("acquire after the release", second.acquire(key, "second"), true);
            }
            case "errors" -> {
                raises(code, () -> first.acquire("failing-acquire", "owner"));
                raises(code, () -> first.eval(EXTEND, "failing-extend", "owner", "1000"));
                raises(code, () -> first.eval(RELEASE, "failing-release", "owner"));
            }
            case "multi" -> {
                want("acquire", first.acquire("held", "before"), true);
                raises("EXECABORT", () -> first.acquireAndDeleteInTransaction("free", "held"));
                want("held", first.get("held"), "before");
                want("free", first.get("free"), null);
            }
            default -> throw new IllegalArgumentException(check);
        }
    }

    /** Connects Spring Data Redis with the driver that the library's name ends with. */
    static RedisConnectionFactory connect() {
        var server = (RedisStandaloneConfiguration) LettuceConnectionFactory.createRedisConfiguration(RedisURI.create(url));
        if (library.endsWith("-jedis")) {
            var factory = new JedisConnectionFactory(server);
            factory.afterPropertiesSet();
            return factory;
        }
        var factory = new LettuceConnectionFactory(server);
        factory.afterPropertiesSet();
        return factory;
    }

    static LockConfiguration job(String name, long atLeast) {
        return new LockConfiguration(Instant.now(), name, Duration.ofMillis(TTL), Duration.ofMillis(atLeast));
    }

    static void shedLock() {
        RedisConnectionFactory one = connect();
        if (check.equals("errors")) {
            raises(code, () -> new RedisLockProvider(one).lock(job("failing-acquire", 0)));
            return;
        }
        RedisConnectionFactory other = connect();
        for (boolean safe : new boolean[] {false, true}) {
            shedLock(library + (safe ? "-safe" : ""), provider(one, safe), provider(other, safe), new StringRedisTemplate(other));
        }
    }

    static LockProvider provider(RedisConnectionFactory factory, boolean safeUpdate) {
        return safeUpdate ? new RedisLockProvider.Builder(factory).safeUpdate(true).build() : new RedisLockProvider(factory);
    }

    static void shedLock(String name, LockProvider first, LockProvider second, StringRedisTemplate redis) {
        String key = "job-lock:default:" + name;
        var lock = first.lock(job(name, 0)).orElseThrow();
        wantTtl(name + ": lock", redis.getExpire(key, TimeUnit.MILLISECONDS), TTL / 2, TTL);
        want(name + ": lock of a held lock", second.lock(job(name, 0)).isPresent(), false);
        lock = lock.extend(Duration.ofMillis(3 * TTL), Duration.ZERO).orElseThrow();
        wantTtl(name + ": extend", redis.getExpire(key, TimeUnit.MILLISECONDS), 2 * TTL, 3 * TTL);
        lock.unlock();
        want(name + ": held after unlock", redis.hasKey(key), false);

        // With lockAtLeastFor, an early unlock only shortens the lock.
        second.lock(job(name, TTL / 2)).orElseThrow().unlock();
        wantTtl(name + ": unlock with lockAtLeastFor", redis.getExpire(key, TimeUnit.MILLISECONDS), 0, TTL / 2);
        want(name + ": lock during lockAtLeastFor", first.lock(job(name, 0)).isPresent(), false);
    }

    static void springIntegration() throws InterruptedException {
        var first = new RedisLockRegistry(connect(), library);
        if (check.equals("errors")) {
            raises(code, () -> first.obtain("failing-acquire").tryLock());
            return;
        }
        RedisConnectionFactory other = connect();
        var second = new RedisLockRegistry(other, library);
        var redis = new StringRedisTemplate(other);
        String key = library + ":job";
        var lock = first.obtain("job");
        want("tryLock", lock.tryLock(), true);
        wantTtl("tryLock", redis.getExpire(key, TimeUnit.MILLISECONDS), 0, 60_000);
        want("tryLock of a held lock", second.obtain("job").tryLock(300, TimeUnit.MILLISECONDS), false);
        first.renewLock("job", Duration.ofMillis(3 * TTL));
        wantTtl("renewLock", redis.getExpire(key, TimeUnit.MILLISECONDS), 2 * TTL, 3 * TTL);
        lock.unlock();
        want("held after unlock", redis.hasKey(key), false);
        second.obtain("job").lock();
        want("tryLock after another's lock", lock.tryLock(), false);
        second.obtain("job").unlock();
        want("held after the second unlock", redis.hasKey(key), false);
    }
}
