"""Uses the forms of the Python decorator that work since release 3dac964."""
import sys
import uuid

import holdfast

prefix = f"python/{uuid.uuid4()}"

with holdfast.Client(sys.argv[1].split(",")) as client:

    class Shop:
        @client.lock(f"{prefix}/stock")
        @classmethod
        def count(cls) -> int:
            return len(client.holders(f"{prefix}/stock"))

        @client.lock(lambda order_id: f"{prefix}/{order_id}")
        @staticmethod
        def ship(order_id: int) -> int:
            return len(client.holders(f"{prefix}/{order_id}"))

    assert Shop.count() == 1
    assert Shop().ship(7) == 1
