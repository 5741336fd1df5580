"""The frames that every client and server is held to: wire/testdata."""

from __future__ import annotations

import json
import unittest
from collections.abc import Callable
from dataclasses import astuple
from typing import Any

from holdfast import Holder, _wire
from nodes import REPOSITORY


def vectors(name: str) -> Any:
    return json.loads((REPOSITORY / "wire/testdata" / name).read_text(encoding="utf-8"))


def slot_numbers(grant: Any) -> tuple[int, ...]:
    return (grant["slot"], *grant.get("more_slots", ())) if "slot" in grant else ()


def holder(record: Any) -> Holder:
    token, weight = int(record["token"]) or None, 1 + len(record.get("more_slots", ()))
    return Holder(record["owner"], record["value"], record.get("slot"), token, record["lease_ms"] / 1000, weight, slot_numbers(record),
                  record.get("resource"))


ENCODERS: dict[str, Callable[[Any], bytes]] = {
    "H": lambda f: _wire.hello(
        f["id"], bytes.fromhex(f["auth"]), f["owner"].encode(), f["software"].encode(), f.get("options", 0)
    ),
    "A": lambda f: _wire.acquire(
        f["id"], f["key"].encode(), f["flags"], f["lease_ms"], f["wait_ms"], f["slots"], bytes.fromhex(f["ticket"]),
        f.get("value", "").encode(), int(f.get("attempt", 0)), f.get("options", 0), int(f.get("epoch", 0)),
        f.get("weight", 1), f.get("owner", "").encode(), f.get("resource", "").encode(),
    ),
    "D": lambda f: _wire.disable(f["id"], f["key"].encode(), f["resource"].encode(), f["disabled_for"].encode()),
    "U": lambda f: _wire.enable(f["id"], f["key"].encode(), f["resource"].encode(), int(f["token"])),
    "Q": lambda f: _wire.holders(f["id"], f["key"].encode(), f["flags"], int(f["after"]), f["wait_ms"]),
    "R": lambda f: _wire.release(f["id"], f["key"].encode(), int(f["token"]), f.get("options", 0)),
    "E": lambda f: _wire.extend(f["id"], f["key"].encode(), int(f["token"]), f["lease_ms"], f.get("options", 0)),
    "C": lambda f: _wire.cancel(f["id"], f["target"]),
    "P": lambda f: _wire.ping(f["id"], f["flags"]),
}


class Golden(unittest.TestCase):
    def test_requests(self) -> None:
        tested = set()
        for vector in vectors("requests.json"):
            if "trailing" not in vector:
                frame = vector["frame"]
                self.assertEqual(ENCODERS[frame["op"]](frame).hex(), vector["hex"], vector["name"])
                tested.add(frame["op"])
        self.assertEqual(tested, set(ENCODERS))

    def test_replies(self) -> None:
        for vector in vectors("replies.json"):
            with self.subTest(vector["name"]):
                raw, frame = bytes.fromhex(vector["hex"]), dict(vector["frame"])
                decoded = _wire.decode(raw)
                assert decoded is not None
                reply, end = decoded
                self.assertEqual(end, len(raw))
                self.assertEqual(reply.kind, frame.pop("op") + (frame.pop("status") or "\0"))
                self.assertEqual(reply.key.decode(), frame.pop("key"))
                if "holders" in frame:
                    assert reply.holders is not None
                    self.assertEqual([astuple(h) for h in reply.holders], [astuple(holder(record)) for record in frame.pop("holders")])
                    frame["slots_used"] = frame.pop("used", frame["total"])
                    self.assertEqual(vars(reply.holders), {name: frame.pop(name) for name in ("total", "slots", "slots_used", "shared")})
                self.assertEqual(reply.slot_numbers, slot_numbers(frame))
                frame.pop("more_slots", None)
                for name, value in frame.items():
                    self.assertEqual(getattr(reply, name), int(value) if name in ("token", "cursor", "epoch") else value, name)
                for cut in range(len(raw)):
                    self.assertIsNone(_wire.decode(raw[:cut]))

    def test_replies_in_one_piece(self) -> None:
        frames = [bytes.fromhex(vector["hex"]) for vector in vectors("replies.json")]
        stream, at = b"".join(frames), 0
        for frame in frames:
            decoded = _wire.decode(stream, at)
            assert decoded is not None
            self.assertEqual(decoded[1], at + len(frame))
            at = decoded[1]
        self.assertIsNone(_wire.decode(stream, at))

    def test_malformed_replies(self) -> None:
        for vector in vectors("malformed_replies.json"):
            with self.subTest(vector["name"]), self.assertRaises(_wire.FrameError):
                _wire.decode(bytes.fromhex(vector["hex"]))


if __name__ == "__main__":
    unittest.main()
