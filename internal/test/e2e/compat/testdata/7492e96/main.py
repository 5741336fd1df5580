"""Uses what release 7492e96 added to the Python client."""
import os
import pathlib
import socket
import sys
import tempfile

import holdfast

with tempfile.TemporaryDirectory() as directory, socket.create_server(("127.0.0.1", 0)) as listener:
    token_file = pathlib.Path(directory, "token")
    token_file.write_text("the-first-auth-token\n")
    os.environ["HOLDFAST_AUTH_TOKEN_FILE"] = str(token_file)

    os.environ["HOLDFAST_ADDRS"] = sys.argv[1]
    with holdfast.Client.from_env() as client, client.lock("python") as lock:
        assert lock.held

    # The file is read again for each connection. The listener closes each one after its hello.
    os.environ["HOLDFAST_ADDRS"] = "127.0.0.1:%d" % listener.getsockname()[1]
    with holdfast.Client.from_env() as client:
        rotated = token_file.with_name("rotated")
        rotated.write_text("the-second-auth-token\n")
        rotated.replace(token_file)
        hello = b""
        while b"the-second-auth-token" not in hello:
            with listener.accept()[0] as connection:
                hello = connection.recv(4096)
        listener.close()
