"""The iterators that `follow` returns. They ask only while a caller waits, so one that is dropped leaves nothing running."""

import asyncio
from collections.abc import Callable
from typing import Self

from ._ask import Answer, Poll
from ._core import Core
from ._errors import ClosedError
from ._holders import Holders
from ._thread import Cancelled, CoreThread, Job

_BUSY = "another caller is waiting for this follower: make one for each with client.follow()"


class Follower:
    """Yields the holders of a key and then each change. Made by `Client.follow`."""

    def __init__(self, start: Callable[[], CoreThread], key: str) -> None:
        self._start = start
        self._poll = Poll(key)
        self._cursor = 0
        self._closed = False
        self._waiting: dict[Job[Answer], CoreThread] = {}

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Holders:
        job: Job[Answer] = Job(lambda: self._poll.change(thread.core, self._cursor))
        try:
            thread = self._waiting[job] = self._start()
            if self._closed:  # checked after the job is listed, so that `close` cannot miss it
                raise StopIteration
            if len(self._waiting) > 1:
                raise RuntimeError(_BUSY)
            self._cursor, holders = thread.run(job)
            return holders
        except (Cancelled, ClosedError):
            raise StopIteration from None
        finally:
            self._waiting.pop(job, None)

    def close(self) -> None:
        """Ends the iteration, also while another thread waits in it."""
        self._closed = True
        for job, thread in self._waiting.copy().items():
            thread.soon(job.call_off)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class AsyncFollower:
    """Yields the holders of a key and then each change. Made by `AsyncClient.follow`. It stays usable after a timeout or
    another cancellation."""

    def __init__(self, start: Callable[[], Core], key: str) -> None:
        self._start = start
        self._poll = Poll(key)
        self._cursor = 0
        self._closed = False
        self._waiting: asyncio.Task[Answer] | None = None

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Holders:
        """Waits for the next state. A timeout around it loses no change."""
        if self._closed:
            raise StopAsyncIteration
        if self._waiting is not None:
            raise RuntimeError(_BUSY)
        try:
            self._waiting = asyncio.create_task(self._poll.change(self._start(), self._cursor))
            self._cursor, holders = await self._waiting
            return holders
        except ClosedError:
            raise StopAsyncIteration from None
        except asyncio.CancelledError:
            caller = asyncio.current_task()
            if self._closed and caller is not None and not caller.cancelling():
                raise StopAsyncIteration from None
            raise
        finally:
            self._waiting = None

    async def aclose(self) -> None:
        """Ends the iteration, also while another task waits in it."""
        self._closed = True
        if self._waiting is not None:
            self._waiting.cancel()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()
