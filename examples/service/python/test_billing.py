from concurrent.futures import ThreadPoolExecutor

from billing import Billing


def write_nothing(customer, token):
    pass


def test_lost_lock(holdfast_server):
    def too_slow(customer, token):
        holdfast_server.expire("customers/42")

    billing = Billing(holdfast_server.client(), too_slow)
    assert billing.bill("42", "request-1") == 500


def test_busy_customer(holdfast_server):
    billing = Billing(holdfast_server.client(), write_nothing, wait=0)
    with holdfast_server.client().lock("customers/42"):
        assert billing.bill("42", "request-1") == 409


def test_busy_inner_lock(holdfast_server):
    def reserve_stock(customer, token):
        with billing.locks.lock("stock", wait=0):
            pass

    billing = Billing(holdfast_server.client(), reserve_stock)
    with holdfast_server.client().lock("stock"):
        assert billing.bill("42", "request-1") == 500  # not 409: the work has begun


def test_any_request_id(holdfast_server):
    billing = Billing(holdfast_server.client(), write_nothing)
    for request_id in None, "a\tb", "a" * 256:
        assert billing.bill("42", request_id) == 200


def test_request_waits_for_its_customer(holdfast_server):
    def check_holder(customer, token):
        assert holdfast_server.holders("customers/42") == [("request-1", token)]

    billing = Billing(holdfast_server.client(), check_holder)
    with ThreadPoolExecutor() as pool, holdfast_server.client().lock("customers/42"):
        status = pool.submit(billing.bill, "42", "request-1")
        holdfast_server.wait_queued("customers/42", 1)
    assert status.result() == 200


def test_outage(holdfast_server):
    holdfast_server.start_outage()
    billing = Billing(holdfast_server.client(), write_nothing, wait=0)
    assert billing.bill("42", "request-1") == 503
    holdfast_server.end_outage()
    assert billing.bill("42", "request-2") == 200


def test_outage_during_the_wait(holdfast_server):
    billing = Billing(holdfast_server.client(), write_nothing, wait=4)
    holdfast_server.client().lock("customers/42").acquire()
    with ThreadPoolExecutor() as pool:
        status = pool.submit(billing.bill, "42", "request-1")
        holdfast_server.wait_queued("customers/42", 1)
        holdfast_server.start_outage()
    assert status.result() == 503


def test_outage_after_the_work(holdfast_server):
    billing = Billing(holdfast_server.client(release_retry=0.1), lambda *_: holdfast_server.start_outage())
    assert billing.bill("42", "request-1") == 200
