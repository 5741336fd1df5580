"""A client certificate whose files may be renewed while the client runs."""

import os
import ssl
from collections.abc import Callable
from contextlib import suppress

_MAX_FILE = 1 << 20  # bytes; a larger file is not read again
_ATTRIBUTE = "_holdfast_key_pair"  # of the first context, so that it passes through the constructors as `tls`


def load_renewable(context: ssl.SSLContext, cert: str, key: str, make_context: Callable[[], ssl.SSLContext]) -> None:
    """Loads the pair, or raises OSError. `make_context` returns a context like this one, without a certificate."""
    pair = _KeyPair(cert, key, make_context)
    _load(context, cert, key)
    setattr(context, _ATTRIBUTE, pair)


def renewed(context: ssl.SSLContext | None) -> ssl.SSLContext | None:
    """Returns the context for a new connection."""
    pair: _KeyPair | None = getattr(context, _ATTRIBUTE, None)
    if pair is None:
        return context
    pair.reload()
    return pair.latest or context


class _KeyPair:
    def __init__(self, cert: str, key: str, make_context: Callable[[], ssl.SSLContext]) -> None:
        self.latest: ssl.SSLContext | None = None  # None until the first renewal
        self._paths = _absolute(cert), _absolute(key)
        self._make_context = make_context
        self._loaded = self._read()

    def reload(self) -> None:
        """Keeps the last good pair if the files are missing, incomplete or mismatched, as they may be while they are replaced."""
        contents = self._read()
        if contents is None or contents == self._loaded or _is_truncated(contents[0]):
            return
        with suppress(OSError):
            context = self._make_context()  # a failed load would spoil the one in use
            _load(context, *self._paths)
            if self._read() == contents:  # OpenSSL reads the files itself
                self.latest, self._loaded = context, contents

    def _read(self) -> list[bytes] | None:
        """Returns None unless both are readable regular files. A pipe would block."""
        contents = []
        try:
            for path in self._paths:
                if not os.path.isfile(path) or os.path.getsize(path) > _MAX_FILE:
                    return None
                with open(path, "rb") as file:
                    contents.append(file.read())
        except OSError:
            return None
        return contents


def _load(context: ssl.SSLContext, cert: str, key: str) -> None:
    context.load_cert_chain(cert, key, password="")  # without a password, OpenSSL would prompt for one


def _absolute(path: str) -> str:
    """The program may change its directory. os.path.abspath would misread ".." after a symbolic link."""
    return path if os.path.isabs(path) else os.path.join(os.getcwd(), path)


def _is_truncated(pem: bytes) -> bool:
    """Whether it ends inside a boundary line. OpenSSL would ignore that line, and send a chain without its intermediate."""
    last_line = pem.rpartition(b"\n")[2]
    return last_line.startswith(b"-") and last_line.count(b"-----") < 2
