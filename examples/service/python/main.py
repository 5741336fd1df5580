"""The billing service of docs/guides/service.md, in Python."""

import os
import re
import signal
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import holdfast
from billing import Billing

LEDGER_URL = os.environ.get("LEDGER_URL", "http://127.0.0.1:8090")
VALID_ID = "[A-Za-z0-9_-]{1,64}"


def write_invoice(customer: str, token: int) -> None:
    request = urllib.request.Request(f"{LEDGER_URL}/invoices/{customer}", method="POST", headers={"Fencing-Token": str(token)})
    urllib.request.urlopen(request, timeout=15).close()  # raises if the ledger refuses


class Server(ThreadingHTTPServer):
    daemon_threads = False  # so that closing waits for the requests, which release their locks
    request_queue_size = 128
    timeout = 0.1  # of handle_request
    stopping = False

    def stop(self, *_: object) -> None:
        self.stopping = True


class Handler(BaseHTTPRequestHandler):
    timeout = 5

    def do_POST(self) -> None:
        route = re.fullmatch(f"/bill/({VALID_ID})", self.path)
        request_id = self.headers.get("X-Request-ID")
        self.send_response(billing.bill(route[1], request_id) if route else 404)
        self.end_headers()


with holdfast.Client.from_env() as locks, Server(("127.0.0.1", int(os.environ.get("PORT", 8080))), Handler) as server:
    billing = Billing(locks, write_invoice)
    signal.signal(signal.SIGTERM, server.stop)
    signal.signal(signal.SIGINT, server.stop)
    print(f"listening on 127.0.0.1:{server.server_port}", flush=True)
    while not server.stopping:
        server.handle_request()
    print("stopping", flush=True)
