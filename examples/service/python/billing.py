"""Writes one invoice at a time for each customer."""

import logging
from collections.abc import Callable
from dataclasses import dataclass

import holdfast


@dataclass
class Billing:
    locks: holdfast.Client
    write_invoice: Callable[[str, int], None]
    wait: float = 10

    def bill(self, customer: str, request_id: str) -> int:
        """Returns the HTTP status of the response."""
        written = False
        try:
            with self.locks.lock(
                f"customers/{customer}", lease=15, auto_extend=True, max_hold=60, wait=self.wait, owner=request_id
            ) as lock:
                self.write_invoice(customer, lock.token)  # with several steps, check lock.held between them
                written = True
            return 200
        except Exception as error:
            logging.warning("request %s: %s", request_id, error)
            if isinstance(error, holdfast.LockLostError):
                return 500
            if written:
                return 200  # only the release has failed
            if isinstance(error, holdfast.NoActiveError) or isinstance(error.__cause__, holdfast.NoActiveError):
                return 503
            return 409 if isinstance(error, holdfast.NotAcquiredError) else 500
