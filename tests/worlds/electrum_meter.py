"""A proxy on loopback that counts what clients ask an Electrum server about addresses."""

import socket
import socketserver
import threading
from contextlib import suppress


class ElectrumMeter(socketserver.ThreadingTCPServer):
    """Forwards `url` to the server at `port`. While `loses_notifications`, those about scripts are dropped."""

    daemon_threads = True

    def __init__(self, port):
        super().__init__(("127.0.0.1", 0), None)
        self.url = f"tcp://127.0.0.1:{self.server_address[1]}"
        self.address_requests = 0
        self.loses_notifications = False
        self._port = port
        self._clients = []
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.disconnect()
        self.server_close()

    def disconnect(self):
        while self._clients:
            with suppress(OSError):
                self._clients.pop().shutdown(socket.SHUT_RDWR)

    def finish_request(self, client, _):
        self._clients.append(client)
        with suppress(OSError), socket.create_connection(("127.0.0.1", self._port)) as server:
            threading.Thread(target=self._answer, args=(server, client), daemon=True).start()
            with suppress(OSError), client.makefile("rb") as lines:
                for line in lines:
                    self.address_requests += b"scripthash" in line
                    server.sendall(line)
            server.shutdown(socket.SHUT_RDWR)

    def _answer(self, server, client):
        with suppress(OSError), server.makefile("rb") as lines:
            for line in lines:
                if not (self.loses_notifications and b"scripthash.subscribe" in line):
                    client.sendall(line)
