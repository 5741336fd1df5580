"""Connects with the options in a JSON argument, and prints why it cannot until it can: see programs_test.go."""

import asyncio
import json
import ssl
import sys

import holdfast

given = json.loads(sys.argv[2])
options = {"addresses": given["Addr"], "auth_token": given["Token"]}
if given["Source"] == "options":
    options.update(tls=True, tls_server_name=given["ServerName"])
    if given["CA"]:
        options["tls"] = ssl.create_default_context(cafile=given["CA"])
    if given["Cert"]:
        options["tls"].load_cert_chain(given["Cert"], given["Key"])
elif given["Source"] == "both":
    options["tls"] = True
else:
    options = {}
if given["OnlyConfigured"]:
    options["follow"] = False


async def main():
    kind = getattr(holdfast, sys.argv[1])
    client = kind(**options) if given["Source"] == "options" else kind.from_env(**options)
    while True:
        try:
            if kind is holdfast.AsyncClient:
                await client.ready(0.05)
            else:
                client.ready(0.05)
        except holdfast.HoldfastError as error:
            print(error, flush=True)
        else:
            print("succeeded", flush=True)
            return


asyncio.run(main())
