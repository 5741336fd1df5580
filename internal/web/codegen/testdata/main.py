"""Usage: main.py URL AUTH_TOKEN. Runs beside the package `generated`, which openapi-python-client has made."""

import sys

from generated import AuthenticatedClient, Client
from generated.api.default import acquire, extend, lock, locks, readyz, release
from generated.models import AcquireFilesBody, AcquireRequest, ExtendRequest, ReleaseRequest

url, auth_token = sys.argv[1:]
client = AuthenticatedClient(url, auth_token, raise_on_unexpected_status=True)
print("anonymous", acquire.sync(client=Client(url), key="job").code)
print("ready", bool(readyz.sync(client=Client(url), verbose=True).checks))

grant = acquire.sync(client=client, key="job", lease=60, try_=True)
print("query", grant.status, acquire.sync(client=client, key="job", lease=60, try_=True).code)
print(extend.sync(client=client, key="job", token=grant.token, lease="10min", at_least=True).lease > 60)
print(release.sync(client=client, key="job", token=grant.token).status)

grant = acquire.sync(client=client, body=AcquireRequest(key="job", lease=60, try_=True))
print("body", grant.status, locks.sync(client=client, local=True).items[0].token == grant.token)
print(extend.sync(client=client, body=ExtendRequest(key="job", token=grant.token, lease="10min", at_least=True)).lease > 60)
for _ in range(2):
    print(release.sync_detailed(client=client, body=ReleaseRequest(key="job", token=grant.token)).status_code.value)
print(lock.sync(client=client, key="job").state)

print("multipart", acquire.sync(client=client, body=AcquireFilesBody(key="job", lease=60, try_=True)).status)
