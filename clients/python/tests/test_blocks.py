"""How a loss reaches an asyncio program: once, as LockLostError, and without cancelling anything outside the block."""

import asyncio
import contextlib
import contextvars
import gc
import itertools

import holdfast
from simulated import SimulatedTest


# The ways to run `body(lock)` under a lock.

async def block(lock, body):
    async with lock:
        await body(lock)


async def decorated(lock, body):
    await lock(body)(lock)


async def exit_stack(lock, body):
    async with contextlib.AsyncExitStack() as stack:
        await body(await stack.enter_async_context(lock))


@contextlib.asynccontextmanager
async def wrapper(lock):
    async with lock:
        yield


async def wrapped(lock, body):
    async with contextlib.AsyncExitStack() as stack:
        await stack.enter_async_context(wrapper(lock))
        await body(lock)


async def rows(lock, body):
    async with lock:
        yield
        await body(lock)
        yield


async def generator(lock, body):
    async for _ in rows(lock, body):
        pass


async def generator_in_other_tasks(lock, body):
    source = rows(lock, body)
    while await asyncio.ensure_future(anext(source, "end")) != "end":
        pass


async def wrapped_in_generators(lock, body):
    async def inner():
        async with wrapper(lock):
            yield
            await body(lock)

    async def outer():
        async for row in inner():
            yield row

    async for _ in outer():
        pass


async def called_by_generator(lock, body):
    async def source():
        yield await block(lock, body)

    async for _ in source():
        pass


class Proxy:
    """Hides what it awaits, as compiled coroutines and tracing libraries do."""

    def __init__(self, coroutine):
        self.send, self.throw = coroutine.send, coroutine.throw

    def __await__(self):
        return self

    def __next__(self):
        return self.send(None)


async def generator_behind_proxy(lock, body):
    await Proxy(generator(lock, body))


async def stack_filled_by_generator(lock, body):
    async def fill(stack):
        yield await stack.enter_async_context(lock)

    async with contextlib.AsyncExitStack() as stack:
        async for _ in fill(stack):
            pass
        await body(lock)


async def wrapped_twice(lock, body):
    class Wrapper:
        async def __aenter__(self):
            await self.advance()

        async def advance(self):
            self.steps = wrapper.__wrapped__(lock)
            await anext(self.steps)

        async def __aexit__(self, kind, error, trace):
            await self.steps.athrow(error)

    async with Wrapper():
        await body(lock)


FORMS = (
    block, decorated, exit_stack, wrapped, wrapped_twice, generator, generator_in_other_tasks, wrapped_in_generators,
    called_by_generator, generator_behind_proxy, stack_filled_by_generator,
)


# What surrounds the lock, or the work under it.

async def bare(work):
    await work


async def in_timeout(work):
    async with asyncio.timeout(100):
        await work


async def in_group(work):
    async with asyncio.TaskGroup() as group:
        group.create_task(asyncio.sleep(0.1))
        await work


async def in_child(work):
    async with asyncio.TaskGroup() as group:
        group.create_task(work)


SURROUNDINGS = bare, in_timeout, in_group, in_child


class Blocks(SimulatedTest):
    async def asyncSetUp(self):
        await super().asyncSetUp()
        self.client, self.node = await self.connect()

    async def wait(self, _):
        await asyncio.sleep(50)

    async def extend_late(self, lock):
        self.now += 2
        await lock.extend()

    async def check_loss(self, work):
        """The work fails soon with one LockLostError, and its task goes on undisturbed."""
        errors, began = [], self.now

        async def program():
            try:
                await work
            except* holdfast.LockLostError as group:
                errors.extend(group.exceptions)
            await asyncio.sleep(2)

        task = asyncio.create_task(program())
        await asyncio.wait([task])
        self.assertFalse(task.cancelled())
        task.result()
        self.assertEqual(len(errors), 1)
        self.assertLess(self.now - began, 10)

    async def test_every_form(self):
        cases = itertools.product(FORMS, SURROUNDINGS, SURROUNDINGS, (self.wait, self.extend_late), (["a"], ["a", "b"]))
        for form, outside, inside, work, keys in cases:
            async def body(lock):
                await inside(work(lock))

            with self.subTest(" ".join(f.__name__ for f in (form, outside, inside, work)), keys=keys):
                self.node.token += 1
                await self.check_loss(outside(form(self.client.lock_all(keys, lease=1, auto_extend=False), body)))

    async def test_a_cancellation_from_outside_stays_one(self):
        for form in FORMS:
            async def body(lock):
                try:
                    await asyncio.sleep(50)
                finally:
                    await asyncio.sleep(50)  # the lease ends here

            with self.subTest(form.__name__), self.assertRaises(TimeoutError):
                async with asyncio.timeout(0.5):
                    await form(self.client.lock("a", lease=1, auto_extend=False), body)
            self.assertEqual(asyncio.current_task().cancelling(), 0)

    async def test_cleanup_after_extend_has_raised_is_not_cancelled(self):
        cleaned = []

        async def body(lock):
            try:
                await self.extend_late(lock)
            finally:
                await asyncio.sleep(0.5)
                cleaned.append(True)

        await self.check_loss(block(self.client.lock("a", lease=1, auto_extend=False), body))
        self.assertEqual(cleaned, [True])

    async def test_a_body_that_ignores_the_error_of_extend_is_cancelled(self):
        async def body(lock):
            with contextlib.suppress(holdfast.LockLostError):
                await self.extend_late(lock)
            await asyncio.sleep(50)

        await self.check_loss(block(self.client.lock("a", lease=1, auto_extend=False), body))

    async def test_a_body_that_has_released_the_lost_lock_goes_on(self):
        async with self.client.lock("a", lease=1, auto_extend=False) as lock:
            self.now += 2
            with contextlib.suppress(holdfast.LockLostError):
                await lock.release()
            await asyncio.sleep(0.5)
            self.node.token += 1
            await lock.acquire()

    async def test_a_body_that_acquires_again_while_it_is_cancelled(self):
        async def body(lock):
            try:
                await asyncio.sleep(50)
            finally:
                self.node.token += 1
                await lock.acquire()

        await self.check_loss(block(self.client.lock("a", lease=1, auto_extend=False), body))

    async def test_the_second_grant_of_a_block_is_lost_too(self):
        async def body(lock):
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.sleep(50)
            self.node.token += 1
            await lock.acquire()
            await asyncio.sleep(50)

        await self.check_loss(block(self.client.lock("a", lease=1, auto_extend=False), body))
        with self.assertRaises(holdfast.LockLostError):
            await block(self.client.lock("a", lease=1, auto_extend=False), body)
        self.assertEqual(asyncio.current_task().cancelling(), 0)

    async def test_nested_blocks_that_are_lost_together(self):
        async def body(_):
            self.node.token += 1
            await block(self.client.lock("b", lease=1, auto_extend=False), self.wait)

        await self.check_loss(block(self.client.lock("a", lease=1, auto_extend=False), body))

    async def test_lead_campaigns_again_after_extend_has_raised(self):
        terms = []

        async def work(lock):
            terms.append(lock.token)
            self.node.token += 1
            if len(terms) == 1:
                await self.extend_late(lock)

        await self.client.lead("a", work, lease=1)
        self.assertEqual(terms, [1, 2])

    async def test_the_consumer_of_a_generator_is_not_cancelled(self):
        for body in self.wait, lambda _: asyncio.sleep(0):
            steps = []

            async def consume():
                async for _ in rows(self.client.lock("a", lease=1, auto_extend=False), body):
                    await asyncio.sleep(2)
                    steps.append("finished")

            await self.check_loss(consume())
            self.assertEqual(steps[:1], ["finished"])

    async def test_a_block_inside_one_of_the_same_lock(self):
        async def body(lock):
            try:
                await self.extend_late(lock)
            except holdfast.LockLostError:
                self.node.token += 1
                await block(lock, lambda _: asyncio.sleep(0))
                raise

        await self.check_loss(block(self.client.lock("a", lease=1, auto_extend=False), body))

    async def test_closing_a_generator_logs_the_loss_and_keeps_the_consumers_error(self):
        with self.assertLogs("holdfast", "WARNING") as logged, self.assertRaises(KeyError):
            async with contextlib.aclosing(rows(self.client.lock("a", lease=1, auto_extend=False), self.wait)) as source:
                await anext(source)
                await asyncio.sleep(2)
                raise KeyError
        self.assertIn("its lease ran out", logged.output[0])

    async def test_a_generator_releases_no_later_grant_of_its_lock(self):
        for run in lambda step: step, asyncio.ensure_future:
            lock = self.client.lock("a", lease=1, auto_extend=False)
            source = rows(lock, self.wait)
            await run(anext(source))
            with self.assertLogs("holdfast", "WARNING"):
                await asyncio.sleep(2)
            self.node.token += 1
            async with lock:
                with self.assertNoLogs("holdfast", "WARNING"):
                    await run(source.aclose())
                self.assertTrue(lock.held)

    async def test_a_wrapper_owns_its_grant_again_after_nested_blocks(self):
        lock = self.client.lock("a", lease=1, auto_extend=False, cancel_on_loss=False)

        async def acquire():
            await lock.acquire()

        with self.assertRaises(holdfast.LockLostError):
            async with wrapper(lock):
                await asyncio.sleep(2)
                self.node.token += 1
                with self.assertRaises(holdfast.LockLostError):
                    async with wrapper(lock):
                        await asyncio.sleep(2)
                        self.node.token += 1
                        await block(lock, lambda _: asyncio.sleep(0))
                        self.assertEqual(lock.token, 2)
                self.node.token += 1
                await contextvars.Context().run(asyncio.create_task, acquire())
                self.assertEqual((lock.held, lock.token), (False, 1))
        self.assertNotIn(4, self.node.released)

    async def test_a_dropped_generator_releases_its_lock(self):
        gc.disable()
        self.addCleanup(gc.enable)
        await anext(rows(self.client.lock("a", lease=100), self.wait))
        await asyncio.sleep(0.1)
        self.assertEqual(self.node.released, [1])
