"""A proxy on loopback that makes btcd follow Bitcoin Core's P2P rules (see `core_peer.py` for their sources).

btcd validates and keeps the mempool. The proxy removes `reject`, sends a `feefilter`, ignores `getdata` for
transactions after `relay=0`, hides a new transaction until the next round of announcements, and disconnects as Core
does.
"""

import socket
import threading
import time
from contextlib import suppress

from btclib.p2p import GetData, InventoryType, Message, Version
from btclib.tx import Tx
from worlds.core_peer import TRICKLE_S
from worlds.peer_line import MAGIC, PeerLine

_TRANSACTIONS = (InventoryType.MSG_TX, InventoryType.MSG_WITNESS_TX)


class CoreRules:
    """The proxy, used as a context manager. `fee_filter_kvb` and `blocks_only` apply to later connections."""

    def __init__(self, node):
        self.node, self.fee_filter_kvb, self.blocks_only = node, 100, False
        self._arrived = {}
        self._listening = socket.create_server(("127.0.0.1", 0))
        self.where = f"127.0.0.1:{self._listening.getsockname()[1]}"

    def __enter__(self):
        threading.Thread(target=self._accept, daemon=True).start()
        return self

    def __exit__(self, *what):
        with suppress(OSError):
            self._listening.shutdown(socket.SHUT_RDWR)
        self._listening.close()

    def _accept(self):
        with suppress(OSError):
            while True:
                threading.Thread(target=self._serve, args=(self._listening.accept()[0],), daemon=True).start()

    def _serve(self, client):
        line = PeerLine(client)
        with suppress(OSError), client, socket.create_connection(("127.0.0.1", self.node.port)) as btcd:
            threading.Thread(target=self._from_btcd, args=(btcd, line.send), daemon=True).start()
            try:
                self._from_client(line, btcd)
            finally:
                btcd.shutdown(socket.SHUT_RDWR)
                client.shutdown(socket.SHUT_RDWR)

    def _from_client(self, line, btcd):
        relay, reply = False, line.send
        for command, payload in line.messages():
            if command == "version":
                relay = Version.parse(payload).relay
            elif command == "verack" and not self.blocks_only:
                reply("feefilter", self.fee_filter_kvb.to_bytes(8, "little"))
            elif command in {"getcfheaders", "getcfilters"} and not self._has_block(payload[5:37][::-1]):
                return
            elif command == "tx":
                if self.blocks_only:
                    return
                self._arrived.setdefault(Tx.parse(payload).id, time.monotonic())
            elif (
                command == "getdata" and (item := GetData.parse(payload).items[0]).type_code in _TRANSACTIONS
            ):
                if not relay:
                    continue
                if time.monotonic() - self._arrived.get(item.hash, -TRICKLE_S) < TRICKLE_S:
                    reply("notfound", payload)
                    continue
            btcd.sendall(Message(MAGIC, command, payload).serialize())

    def _from_btcd(self, btcd, reply):
        with suppress(OSError, ValueError):
            for command, payload in PeerLine(btcd).messages():
                if command == "version" and self.blocks_only:
                    reply(command, payload[:-1] + b"\x00")
                elif command not in {"reject", "inv"}:  # Core announces nothing to the peer that sent it
                    reply(command, payload)

    def _has_block(self, block_hash):
        try:
            self.node("getblockheader", block_hash.hex())
        except RuntimeError:
            return False
        return True
