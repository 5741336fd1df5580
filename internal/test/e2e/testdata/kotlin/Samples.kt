// Checks the README's samples, which the test writes next to this file.

import holdfast.Holdfast
import holdfast.LockLostException
import holdfast.LockOptions
import java.io.IOException
import java.time.Duration
import kotlinx.coroutines.CompletableDeferred
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.NonCancellable
import kotlinx.coroutines.awaitCancellation
import kotlinx.coroutines.cancelAndJoin
import kotlinx.coroutines.delay
import kotlinx.coroutines.joinAll
import kotlinx.coroutines.launch
import kotlinx.coroutines.runBlocking
import kotlinx.coroutines.withContext
import kotlinx.coroutines.withTimeout
import kotlinx.coroutines.withTimeoutOrNull

private var reportToken = 0L

fun writeReport(token: Long) {
    reportToken = token
}

fun checkBlockingSample(locks: Holdfast) {
    val token = blockingSample(locks)
    check(reportToken in 1..<token)
    locks.lead<Exception>("leader") { check(it.isHeld) }
}

fun checkCoroutineSample(locks: Holdfast) = runBlocking(Dispatchers.Default) {
    withTimeout(300_000) {
        check(locks.withLockSuspending("value") { it.key() } == "value")
        check(runCatching { locks.withLockSuspending("error") { throw IOException() } }.exceptionOrNull() is IOException)
        checkFree(locks, "error")

        val working = CompletableDeferred<Unit>()
        var heldInCleanup = false
        val cancelled = launch {
            locks.withLockSuspending("cancelled") { grant ->
                try {
                    working.complete(Unit)
                    awaitCancellation()
                } finally {
                    withContext(NonCancellable) { heldInCleanup = locks.holders("cancelled").total() == 1 && grant.isHeld }
                }
            }
        }
        working.await()
        cancelled.cancelAndJoin()
        check(heldInCleanup)
        checkFree(locks, "cancelled")

        repeat(200) { // some of the timeouts coincide with a grant
            List(10) { launch { withTimeoutOrNull(50) { locks.withLockSuspending("contended") { delay(10) } } } }.joinAll()
            checkFree(locks, "contended")
        }

        val loss = runCatching {
            locks.withLockSuspending("lost") {
                locks.close()
                awaitCancellation()
            }
        }
        check(loss.exceptionOrNull() is LockLostException) { loss }
    }
}

private fun checkFree(locks: Holdfast, key: String) = locks.acquire(key, LockOptions.defaults().maxWait(Duration.ofSeconds(20))).close()
