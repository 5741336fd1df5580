"""Disables and enables the resources of a pool."""

from collections.abc import Callable

from . import _wire
from ._ask import check_key
from ._connection import Call, Connection
from ._core import Core
from ._trip import Trip


async def disable(core: Core, key: str, name: str, reason: str) -> None:
    raw_key, raw_name = check_key(key), _wire.check_resource(name)
    raw_reason = _wire.check_text("reason", reason, _wire.MAX_REASON, least=1)
    await _change(core, lambda connection: connection.disable(raw_key, raw_name, raw_reason))


async def enable(core: Core, key: str, name: str) -> None:
    """Ends only the disabling that it first finds, so that a retry never undoes a later one."""
    raw_key, raw_name = check_key(key), _wire.check_resource(name)
    found = await _change(core, lambda connection: connection.enable(raw_key, raw_name, 0))
    if found.kind == _wire.IS_DISABLED:
        await _change(core, lambda connection: connection.enable(raw_key, raw_name, found.token))


async def _change(core: Core, send: Callable[[Connection], Call]) -> _wire.Reply:
    trip = Trip(core.roster, limit=core.config.release_retry, patient=True, excused=True, urgent=True)

    async def attempt(connection: Connection) -> Call | _wire.Reply:
        call = send(connection)
        await trip.answer(call)
        return call.decision or call

    with core.calling():
        return await trip.repeat(attempt)
