"""Uses the pytest fixture with a key function, which release 95af27b added."""
import holdfast
import pytest


def test_loss_in_a_function_that_is_locked_by_its_arguments(holdfast_server):
    @holdfast_server.client().lock(lambda order_id: f"orders/{order_id}")
    def ship(order_id):
        holdfast_server.expire(f"orders/{order_id}")

    with pytest.raises(holdfast.LockLostError):
        ship(7)
