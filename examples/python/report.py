"""One machine at a time writes the report: python3 report.py [ADDRESS…]

It reads HOLDFAST_ADDRS, unless addresses are given, and the CLI's variables for the auth token and TLS.
The client comes with this repository: pip install ./clients/python, or PYTHONPATH=clients/python.
"""

import sys

import holdfast


def write_report(token: int) -> None:
    print(f"writing the report, with fencing token {token}")


options = {"addresses": sys.argv[1:]} if sys.argv[1:] else {}
with holdfast.Client.from_env(**options) as client:
    result = client.try_with_lock("reports/daily", lambda lock: write_report(lock.token), wait=10)
    if result.outcome == "busy":
        sys.exit("another machine is still at it")
    result.get()  # raises if no node was available, or the lock was lost
