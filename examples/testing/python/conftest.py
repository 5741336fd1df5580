"""Points a client that the application creates at import at a test server."""

import atexit
import os
import sys
from collections.abc import Iterator

import pytest
from holdfast.testing import Server

CLIENT_MODULE = "app"  # yours that calls from_env
KEYS = ["jobs/sync"]  # those that a test may leave held, as hold_at_least does

if CLIENT_MODULE in sys.modules:
    raise RuntimeError(f"{CLIENT_MODULE} was imported before conftest.py, so it would not use the test server")

# Not in a fixture: that would run after the tests have imported the application.
server = Server()
atexit.register(server.close)
for name in list(os.environ):
    if name.startswith("HOLDFAST_"):  # also your auth token and TLS settings
        del os.environ[name]
os.environ["HOLDFAST_ADDRS"] = server.address


@pytest.fixture(autouse=True)
def holdfast_server() -> Iterator[Server]:
    """Replaces the fixture that starts a server for each test."""
    yield server
    server.end_outage()
    for key in KEYS:
        while server.holders(key):
            server.expire(key)
