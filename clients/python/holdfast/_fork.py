"""Detects forks, including those made in C, as by uWSGI, which run none of Python's fork hooks."""

from __future__ import annotations

import logging
import os
import sys
import weakref
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ._core import Core

Process = tuple[int, int]  # the number of hooked forks since the import, because a PID can repeat, and the PID

_hooked_forks = 0
_cores: dict[weakref.ref[Core], Process] = {}  # not a WeakSet, which cannot be copied while another thread adds to it

noticed: Process = (0, os.getpid())  # the latest result of `notice_fork`


def notice_fork() -> Process:
    """Returns the current process, after leaving all inherited cores to the parent. Threads may call it concurrently."""
    global noticed
    process = (_hooked_forks, os.getpid())
    if process != noticed:
        for reference, owner in _cores.copy().items():
            core = reference()
            if core is not None and owner != process and not core.forked:
                core.leave_to_parent()
        noticed = process
    return process


def register(core: Core) -> None:
    _cores[weakref.ref(core, _cores.pop)] = notice_fork()


def cores() -> list[Core]:
    return [core for reference in _cores.copy() if (core := reference()) is not None]


def inode(descriptor: int) -> int | None:
    """Identifies an open socket. A child may close and reuse a descriptor before it notices the fork."""
    try:
        return os.fstat(descriptor).st_ino if hasattr(os, "fork") else None
    except OSError:
        return None


def warn_of_unsafe_forks() -> None:
    """uWSGI forks its workers without the GIL. If a client's thread has it at that moment, the worker hangs before it
    runs any Python, so only an option of uWSGI can prevent that."""
    uwsgi = sys.modules.get("uwsgi")
    if uwsgi is None or not hasattr(uwsgi, "masterpid") or "py-call-uwsgi-fork-hooks" in uwsgi.opt:
        return
    master = uwsgi.masterpid()  # 0 if there is none; the first worker then forks the others
    if master == os.getpid() or (master == 0 and uwsgi.worker_id() == 0 and uwsgi.numproc > 1):
        logging.getLogger("holdfast").warning(
            "a client is used before uWSGI forks, so a worker can hang: pass --lazy-apps"
        )


def _after_fork() -> None:
    global _hooked_forks
    _hooked_forks += 1
    notice_fork()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)
