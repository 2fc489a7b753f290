"""The responder's side of a P2P connection on regtest, in the clear or with BIP 324. It uses none of `chain`."""

import secrets
import threading

from btclib.p2p import Message, bip324, magic_from_network
from ecc.ecc import ellswift

MAGIC = magic_from_network("regtest")


class PeerLine:
    """An accepted connection. Without `speaks_v2` it ends at a handshake of BIP 324, as an old Bitcoin Core does.

    It sends `garbage`, then `prelude(cipher, aad)` in place of its version packet, and `decoys` before each message.
    """

    def __init__(self, connection, *, speaks_v2=True, garbage=b"\x07" * 100, decoys=0, prelude=None):
        self._connection, self._speaks_v2 = connection, speaks_v2
        self._garbage, self._decoys = garbage, decoys
        self._prelude = prelude or (lambda cipher, aad: [cipher.encrypt(b"", aad)])
        self._lock = threading.Lock()
        self.cipher = None

    def messages(self):
        """Yield the command and the payload of each message, until the connection ends."""
        with self._connection.makefile("rb") as stream:
            head = stream.read(24)
            if head.startswith(MAGIC):
                yield from self._clear(stream, head)
            elif self._speaks_v2 and len(key := head + stream.read(40)) == 64:
                yield from self._encrypted(stream, key)

    def send(self, command, payload):
        with self._lock:
            if self.cipher is None:
                self._connection.sendall(Message(MAGIC, command, payload).serialize())
                return
            decoys = b"".join(self.cipher.encrypt(b"\x0d", ignore=True) for _ in range(self._decoys))
            self._connection.sendall(
                decoys + self.cipher.encrypt(bip324.contents_from_message(command, payload))
            )

    def _clear(self, stream, head):
        while len(head) == 24:
            message = Message.parse(head + stream.read(int.from_bytes(head[16:20], "little")))
            yield message.command, message.payload
            head = stream.read(24)

    def _encrypted(self, stream, their_key):
        seckey = secrets.token_bytes(32)
        key = ellswift.create(seckey)
        cipher = self.cipher = bip324.Cipher(seckey, key, their_key, False, MAGIC)
        self._connection.sendall(key + self._garbage + cipher.send_garbage_terminator)
        for data in self._prelude(cipher, self._garbage):
            self._connection.sendall(data)
        garbage = bytearray()
        while not garbage.endswith(cipher.recv_garbage_terminator):
            if not (byte := stream.read(1)):
                return
            garbage += byte
        aad, has_version = bytes(garbage[:-16]), False
        while len(length := stream.read(3)) == 3:
            size = cipher.decrypt_length(length) + 17
            if len(packet := stream.read(size)) < size:
                return
            contents, _ = cipher.decrypt(packet, aad)
            if has_version:
                yield bip324.message_from_contents(contents)
            aad, has_version = b"", True
