"""A WSGI application that uses its client while it is imported, and keeps a lock from then on."""

import os
import time
from typing import Any

import holdfast

client = holdfast.Client.from_env()
importer = os.getpid()
lock = client.lock(f"startup/{importer}", lease=600)
lock.acquire()
time.sleep(0.5)  # the rest of an import; without its fork hooks, uWSGI must not fork while the client's thread runs Python


def application(environ: Any, start_response: Any) -> Any:
    import shop  # Django must be loaded after gevent's patch, which a preloading server applies only in its workers

    return shop.application(environ, start_response)
