import holdfast
import pytest
from holdfast.testing import Server

import app


def test_report_holds_its_lock(holdfast_server: Server) -> None:
    assert app.report(lambda: len(holdfast_server.holders("reports/daily"))) == 1


def test_lost_lock(holdfast_server: Server) -> None:
    with pytest.raises(holdfast.LockLostError):
        app.report(lambda: holdfast_server.expire("reports/daily"))


def test_sync_keeps_its_key_during_an_outage(holdfast_server: Server) -> None:
    assert app.sync() == "done"
    holdfast_server.start_outage()
    assert holdfast_server.holders("jobs/sync")


def test_sync_runs_once() -> None:
    assert [app.sync(), app.sync()] == ["done", "busy"]
