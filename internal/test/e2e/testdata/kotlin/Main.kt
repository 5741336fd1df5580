import holdfast.Grant
import holdfast.Holdfast
import holdfast.LockOptions
import java.time.Duration

fun sync(grant: Grant) = check(grant.isHeld)

fun main(args: Array<String>) {
    Holdfast.builder().addresses(args[0]).build().use { locks ->
        check(locks.tryWithLock("unit") { sync(it) }.isDone)
        check(locks.tryWithLock("ignored value") { it.token() }.isDone)
        check(locks.tryWithLock("reference", ::sync).isDone)
        check(locks.tryCallWithLock("unit") { sync(it) }.isDone)
        check(locks.tryCallWithLock("value") { it.key() }.get().length == 5)
        check(locks.tryCallWithLock("null") { it.key().toIntOrNull() }.get() == null)
        check(locks.tryCallWithLock("reference", Grant::token).get() > 0)

        val options = LockOptions.defaults().holdAtLeast(Duration.ofMinutes(4)).owner(null)
        check(locks.tryWithLock("job", options) { sync(it) }.isDone)
        check(locks.tryCallWithLock("job", options) { it.token() }.isBusy)

        checkBlockingSample(locks)
        checkCoroutineSample(locks)
    }
}
