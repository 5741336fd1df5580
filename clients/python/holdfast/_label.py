"""The owner label of one acquire. It often comes from a request header, so its content must not fail the acquire."""

import re
from numbers import Number
from uuid import UUID

from . import _wire

Label = str | int | float | UUID

_REFUSED = re.compile(r"[\x00-\x1f\x7f\ud800-\udfff]")  # control characters and surrogates


def encode_label(owner: Label | None) -> bytes:
    """Returns a label that the protocol accepts; empty for none."""
    if owner is None:
        return b""
    text = str(owner) if isinstance(owner, (Number, UUID)) else owner
    if not isinstance(text, str):
        raise TypeError(f"owner: {type(owner).__name__}; must be a string, a number or a UUID")
    shortened = _REFUSED.sub("_", text).encode()[:_wire.MAX_OWNER]
    return shortened.decode(errors="ignore").encode()  # drops a partial last character
