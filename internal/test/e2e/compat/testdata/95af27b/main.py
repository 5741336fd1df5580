"""Uses what release 95af27b added to the Python client."""
import asyncio
import sys
import uuid

import holdfast

addresses = sys.argv[1].split(",")
prefix = f"python/{uuid.uuid4()}"

with holdfast.Client(addresses) as client:
    order_lock = client.lock(lambda self, order_id, **_: f"{prefix}/{self.name}/{order_id}", auto_extend=True)

    class Shop:
        name = "shop"

        @order_lock
        def ship(self, order_id=1, express=False):
            assert order_lock.token > 0
            assert len(client.holders(f"{prefix}/shop/{order_id}")) == 1
            return express

    assert Shop().ship() is False
    assert Shop().ship(2, True) is True
    assert Shop().ship(express=None, order_id=3) is None


async def main():
    async with holdfast.AsyncClient(addresses) as client:
        @client.lock(lambda order_id: f"{prefix}/{order_id}")
        async def ship(order_id):
            return len(await client.holders(f"{prefix}/{order_id}"))

        assert await asyncio.gather(ship(4), ship(4), ship(5)) == [1, 1, 1]


asyncio.run(main())
