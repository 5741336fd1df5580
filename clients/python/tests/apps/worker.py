"""A Celery application. As a program it sends tasks, and prints their results."""

import json
import os
import time

from celery import Celery, signals  # type: ignore[import]

import holdfast

app = Celery("worker", broker="redis+socket://" + os.environ["BROKER"], backend="redis+socket://" + os.environ["BROKER"])
client = holdfast.Client.from_env()
guard, parent = client.lock("task", lease=600), client.lock("parent", lease=600, bound=True)


def before_the_pool_starts(**_: object) -> None:
    parent.acquire()


@guard
def work() -> tuple[int, float, float, bool]:
    began = time.monotonic()
    time.sleep(0.01)
    return guard.token, began, time.monotonic(), parent.held


signals.worker_init.connect(before_the_pool_starts)
task = app.task(work, name="work")

if __name__ == "__main__":
    print(json.dumps([result.get(timeout=60) for result in [task.delay() for _ in range(8)]]))
