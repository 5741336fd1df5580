"""Uses what release 0839d18 added to the Python test kit."""
import os

import holdfast.testing


def test_server_of_the_wheel(tmp_path, monkeypatch):
    (tmp_path / "_holdfastd.py").touch()  # as pip --target installs the wheel
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/holdfastd").symlink_to(os.environ["HOLDFASTD"])
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.delenv("HOLDFASTD")
    monkeypatch.setenv("PATH", str(tmp_path))

    with holdfast.testing.Server() as server:
        client = server.client()
        assert client.try_with_lock("job", lambda lock: server.expire("job")).outcome == "lost"
        server.start_outage()
        assert client.try_with_lock("job", lambda lock: None).outcome == "unavailable"
