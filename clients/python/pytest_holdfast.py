"""The pytest plugin. pytest loads it for every run, so it imports the client only when a test asks for the fixture."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from holdfast.testing import Server


@pytest.fixture
def holdfast_server() -> Iterator[Server]:
    """A real Holdfast server for this test alone: a `holdfast.testing.Server`."""
    from holdfast.testing import Server

    with Server() as server:
        yield server
