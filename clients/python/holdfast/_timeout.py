"""A timeout for a node, which does not count the time in which this process could not run."""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from ._waiting import now

STEP = 0.25  # the most that one stall counts


class NodeTimeout:
    """Like asyncio.timeout, but it counts short steps, each of which starts when the one before has ended."""

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self._counted = 0.0
        self._limit = asyncio.timeout(None)

    @property
    def stalled(self) -> float:
        """How much time has passed without being counted, give or take a step."""
        return now() - self._began - self._counted

    async def __aenter__(self) -> None:
        await self._limit.__aenter__()
        self._began = now()
        self._step(0)

    async def __aexit__(self, *exception: Any) -> None:
        self._timer.cancel()
        await self._limit.__aexit__(*exception)

    @contextmanager
    def paused(self) -> Iterator[None]:
        """Surrounds a wait that has a limit of its own."""
        self._timer.cancel()
        paused_at = now()
        try:
            yield
        finally:
            self._began += now() - paused_at
            self._step(0)

    def _step(self, passed: float) -> None:
        self._counted += passed
        if self._counted < self._seconds:
            step = min(STEP, self._seconds - self._counted)
            self._timer = asyncio.get_running_loop().call_later(step, self._step, step)
        else:
            self._limit.reschedule(0)
