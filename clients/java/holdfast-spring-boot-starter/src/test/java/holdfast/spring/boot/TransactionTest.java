package holdfast.spring.boot;

import static holdfast.testing.Cluster.await;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;

import holdfast.Grant;
import holdfast.Holdfast;
import holdfast.HoldfastException;
import holdfast.LockLostException;
import holdfast.NoActiveException;
import holdfast.NotAcquiredException;
import holdfast.testing.Cluster;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicIntegerArray;
import javax.sql.DataSource;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfSystemProperty;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.resilience.annotation.EnableResilientMethods;
import org.springframework.resilience.annotation.Retryable;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.transaction.annotation.EnableTransactionManagement;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/** Locks and transactions, on the PostgreSQL whose JDBC URL is in the property test.postgres. TestJavaClient starts one. */
@EnabledIfSystemProperty(named = "test.postgres", matches = ".+")
class TransactionTest extends ApplicationTestBase {
    private final JdbcTemplate db = new JdbcTemplate(new Shop().dataSource());
    private final ExecutorService threads = Executors.newCachedThreadPool();

    static class Steps {
        private final JdbcTemplate db;

        Steps(JdbcTemplate db) {
            this.db = db;
        }

        @HoldfastLock(key = "orders/#{#id}")
        @Transactional
        public void locked(long id, Runnable work) {
            work.run();
        }

        @HoldfastLock(key = "separate")
        @Transactional(propagation = Propagation.REQUIRES_NEW)
        public void separate(Runnable work) {
            work.run();
        }

        @Retryable(includes = {NotAcquiredException.class, RolledBackCallException.class})
        @HoldfastLock(key = "orders/#{#id}")
        @Transactional
        public void retried(long id, Runnable work) {
            work.run();
        }

        @Retryable(includes = HoldfastException.class, delay = 0)
        @HoldfastLock(key = "orders/#{#id}")
        @Transactional
        public void retriedForEveryClientError(long id, Runnable work) {
            work.run();
        }

        @HoldfastLock(key = "outer")
        public void lockedWithoutTransaction(Callable<?> work) throws Exception {
            work.call();
        }

        @Transactional(rollbackFor = Exception.class)
        public void moveItem(Callable<?> pause) throws Exception {
            db.update("UPDATE orders SET items = items - 1 WHERE id = 0");
            pause.call();
            db.update("UPDATE orders SET items = items + 1 WHERE id = 1");
        }

        @Transactional
        public void moveItemWithTheDefaultRule(Callable<?> pause) throws Exception {
            moveItem(pause);
        }

        @HoldfastLock(key = "orders/#{#id}", maxHold = "1m")
        @Transactional(rollbackFor = Exception.class)
        public void clear(long id) {
            long token = CurrentLock.grant().token();
            if (db.update("UPDATE orders SET fence = ? WHERE id = ? AND fence <= ?", token, id, token) == 0) {
                throw new IllegalStateException("the order is missing, or has a later holder");
            }
            db.update("UPDATE orders SET items = 0 WHERE id = ?", id);
        }
    }

    @Import({OrderService.class, Steps.class, Transfers.class, Accounts.class})
    static class Shop extends Plain {
        @Bean
        DataSource dataSource() {
            return new DriverManagerDataSource(System.getProperty("test.postgres"));
        }
    }

    @EnableTransactionManagement(order = 0)
    static class ShopWithAnOrder extends Shop {}

    @EnableResilientMethods
    static class RetryingShop extends Shop {}

    static class OwnManager extends Shop {
        @Bean
        DataSourceTransactionManager manager(DataSource dataSource) {
            DataSourceTransactionManager manager = new DataSourceTransactionManager(dataSource);
            manager.setTransactionExecutionListeners(List.of());
            return manager;
        }
    }

    @Import(Commits.class)
    static class OwnListener extends Shop {}

    static class Commits implements TransactionExecutionListener {
        private int count;

        @Override
        public void afterCommit(TransactionExecution execution, Throwable failure) {
            count++;
        }
    }

    static class OwnTemplate extends Shop {
        @Bean
        TransactionTemplate template(DataSource dataSource) {
            return new TransactionTemplate(new DataSourceTransactionManager(dataSource));
        }
    }

    /** A commit takes 20 ms, so a release that preceded it would let the next holder read the old row. */
    @BeforeEach
    void createTable() {
        db.execute("""
            DROP TABLE IF EXISTS orders;
            CREATE TABLE orders (id bigint PRIMARY KEY, items int DEFAULT 0, fence bigint DEFAULT 0);
            INSERT INTO orders VALUES (0), (1);
            CREATE OR REPLACE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(0.02); RETURN NULL; END';
            CREATE CONSTRAINT TRIGGER slow AFTER UPDATE ON orders INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION slow()
            """);
    }

    @AfterEach
    void stopThreads() {
        threads.shutdownNow();
    }

    @Test
    void twoInstancesLoseNoUpdateWhenTheRaftLeaderIsKilled() throws Exception {
        try (Cluster cluster = Cluster.raft(); var first = startAt(cluster, Shop.class); var second = startAt(cluster, ShopWithAnOrder.class)) {
            AtomicIntegerArray added = new AtomicIntegerArray(2);
            AtomicBoolean stop = new AtomicBoolean();
            List<Future<?>> workers = new ArrayList<>();
            for (var instance : List.of(first, second)) {
                for (int id : List.of(0, 0, 1, 1)) {
                    workers.add(threads.submit(() -> addItems(instance.getBean(OrderService.class), id, added, stop)));
                }
            }
            awaitProgress(added);
            cluster.killActive();
            awaitProgress(added);
            stop.set(true);
            for (Future<?> worker : workers) {
                worker.get();
            }
            assertEquals(List.of(added.get(0), added.get(1)), items());

            first.getBean(Steps.class).locked(0, () -> { // another order does not wait for this one
                for (var instance : List.of(first, second)) {
                    CompletableFuture.runAsync(() -> instance.getBean(OrderService.class).addItem(1), threads).join();
                }
            });
            assertEquals(added.get(1) + 2, items().get(1));
        }
    }

    @Test
    void rollbackForKeepsALossFromCommittingHalfATransaction() {
        try (var application = start(Shop.class)) {
            Holdfast holdfast = application.getBean(Holdfast.class);
            Steps steps = application.getBean(Steps.class);
            Callable<?> loss = () -> {
                threads.execute(() -> server.forceRelease("items"));
                return new CountDownLatch(1).await(30, TimeUnit.SECONDS);
            };
            assertThrows(LockLostException.class, () -> holdfast.withLock("items", grant -> steps.moveItem(loss)));
            assertEquals(List.of(0, 0), items());
            assertThrows(LockLostException.class, () -> holdfast.withLock("items", grant -> steps.moveItemWithTheDefaultRule(loss)));
            assertEquals(List.of(-1, 0), items());
        }
    }

    @Test
    void oppositeTransfersLoseNoUpdateAndDoNotDeadlock() throws Exception {
        try (var application = start(Shop.class)) {
            Transfers transfers = application.getBean(Transfers.class);
            List<Future<?>> calls = new ArrayList<>();
            for (int from : List.of(0, 1, 0, 1, 0, 1)) {
                calls.add(threads.submit(() -> {
                    transfers.transfer(from, 1 - from, from == 0 ? 10 : 1);
                    return null;
                }));
            }
            for (Future<?> call : calls) {
                call.get();
            }
            assertEquals(List.of(-27, 27), items());
        }
    }

    @Test
    void fencingRefusesAStaleHolder() {
        try (var application = start(Shop.class)) {
            db.update("UPDATE orders SET items = 5, fence = id * ?", Long.MAX_VALUE);
            application.getBean(Steps.class).clear(0);
            assertThrows(IllegalStateException.class, () -> application.getBean(Steps.class).clear(1));
            assertEquals(List.of(0, 5), items());
        }
    }

    @Test
    void lockedTransactionMayReenterItsKeyButTakeNoOther() {
        try (var application = start(Shop.class)) {
            Steps steps = application.getBean(Steps.class);
            OrderService orders = application.getBean(OrderService.class);
            steps.locked(0, () -> orders.addItem(0));
            assertThrows(IllegalStateException.class, () -> steps.locked(0, () -> orders.addItem(1)));
            assertEquals(List.of(1, 0), items());
        }
    }

    @ParameterizedTest
    @ValueSource(classes = {Shop.class, OwnManager.class, OwnTemplate.class})
    void knownLossRollsBack(Class<?> source) {
        try (var application = start(source)) {
            Steps steps = application.getBean(Steps.class);
            OrderService orders = application.getBean(OrderService.class);
            assertThrows(RolledBackCallException.class, () -> steps.locked(0, () -> {
                orders.addItem(0);
                lose();
            }));
            assertThrows(RolledBackCallException.class, () -> steps.lockedWithoutTransaction(() -> {
                steps.moveItemWithTheDefaultRule(() -> {
                    lose();
                    throw new InterruptedException();
                });
                return null;
            }));
            assertEquals(List.of(0, 0), items());

            assertThrows(UnprotectedCallException.class, () -> steps.lockedWithoutTransaction(() -> {
                orders.addItem(1);
                lose();
                assertThrows(RolledBackCallException.class, () -> orders.addItem(0)); // under a lock of its own, which is held
                assertThrows(UnprotectedCallException.class, () -> application.getBean(TransactionTemplate.class)
                        .execute(status -> application.getBean(JdbcTemplate.class).update("UPDATE orders SET items = 9")));
                return null;
            }));
            orders.addItem(1);
            assertEquals(List.of(0, 2), items());
        }
    }

    @Test
    void retryRuleRepeatsOnlyACallThatWasRolledBack() {
        try (var application = start(RetryingShop.class)) {
            Steps steps = application.getBean(Steps.class);
            AtomicInteger runs = new AtomicInteger();
            steps.retried(0, () -> {
                add(application, 0);
                if (runs.incrementAndGet() == 1) {
                    lose();
                }
            });
            assertEquals(2, runs.get());
            Runnable losesAfterItsCommit = () -> {
                add(application, 1);
                TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                    @Override
                    public void afterCommit() {
                        lose();
                    }
                });
            };
            var error = assertThrows(UnprotectedCallException.class, () -> steps.retried(1, losesAfterItsCommit));
            assertEquals("orders/1", error.loss().key());
            assertThrows(UnprotectedCallException.class, () -> steps.retriedForEveryClientError(1, losesAfterItsCommit));
            assertEquals(List.of(1, 2), items());
        }
    }

    @Test
    void exceptionHoldsForTheWholeCall() {
        try (var application = start(Shop.class)) {
            Steps steps = application.getBean(Steps.class);
            Runnable addsAndLoses = () -> {
                add(application, 0);
                lose();
            };
            // The inner call joins its caller's transaction, which is rolled back later.
            assertThrows(RolledBackCallException.class, () -> steps.locked(0, () -> {
                throw assertThrows(UnprotectedCallException.class, () -> steps.locked(0, addsAndLoses));
            }));
            assertThrows(RolledBackCallException.class, () -> steps.locked(0, () -> {
                addsAndLoses.run();
                CurrentLock.grant().extend(Duration.ofMinutes(1)); // throws LockLostException
            }));
            TransactionTemplate callers = new TransactionTemplate(application.getBean(TransactionTemplate.class).getTransactionManager());
            assertThrows(RolledBackCallException.class, () -> callers.executeWithoutResult(status -> steps.separate(addsAndLoses)));
            callers.setReadOnly(true);
            assertThrows(RolledBackCallException.class, () -> steps.lockedWithoutTransaction(() -> {
                callers.executeWithoutResult(status -> { });
                steps.locked(0, addsAndLoses);
                return null;
            }));
            assertEquals(List.of(0, 0), items());

            // In each of these, a part has committed.
            assertThrows(UnprotectedCallException.class, () -> steps.locked(0, () -> {
                steps.separate(() -> add(application, 1));
                addsAndLoses.run();
            }));
            var error = assertThrows(UnprotectedCallException.class, () -> steps.lockedWithoutTransaction(() -> {
                steps.locked(1, () -> add(application, 1));
                throw assertThrows(RolledBackCallException.class, () -> steps.locked(0, addsAndLoses));
            }));
            assertNull(error.getCause());
            assertThrows(UnprotectedCallException.class, () -> steps.lockedWithoutTransaction(Executors.callable(addsAndLoses)));
            assertEquals(List.of(1, 2), items());
        }
    }

    @Test
    void applicationKeepsItsOwnListener() {
        try (var application = start(OwnListener.class)) {
            application.getBean(OrderService.class).addItem(0);
            assertEquals(1, application.getBean(Commits.class).count);
        }
    }

    private static void add(ConfigurableApplicationContext application, long id) {
        application.getBean(JdbcTemplate.class).update("UPDATE orders SET items = items + 1 WHERE id = ?", id);
    }

    private static void lose() {
        Grant grant = CurrentLock.grant();
        server.forceRelease(grant.key());
        await("the loss", () -> !grant.isHeld());
    }

    private static ConfigurableApplicationContext startAt(Cluster cluster, Class<?> source) {
        return start(source, Map.of("HOLDFAST_AUTH_TOKEN", Cluster.TOKEN), "holdfast.addresses=" + String.join(",", cluster.addresses()));
    }

    private static void addItems(OrderService orders, int id, AtomicIntegerArray added, AtomicBoolean stop) {
        while (!stop.get()) {
            try {
                orders.addItem(id);
                added.incrementAndGet(id);
            } catch (NotAcquiredException | NoActiveException ignored) {
                // An election can outlast the wait. The method has not run, which the final count shows.
            }
        }
    }

    private static void awaitProgress(AtomicIntegerArray added) {
        int goal = Math.max(added.get(0), added.get(1)) + 15;
        await("more items", () -> Math.min(added.get(0), added.get(1)) >= goal);
    }

    private List<Integer> items() {
        return db.queryForList("SELECT items FROM orders ORDER BY id", Integer.class);
    }
}
