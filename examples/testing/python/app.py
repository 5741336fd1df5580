"""An application that creates its client at import."""

from collections.abc import Callable

import holdfast

client = holdfast.Client.from_env()


@client.lock("reports/daily", wait=10)
def report(write: Callable[[], object]) -> object:
    return write()


def sync() -> str:
    return client.try_with_lock("jobs/sync", lambda lock: print("syncing", lock.token), hold_at_least=240, max_hold=3600).outcome
