"""Receives unconfirmed transactions as a Bitcoin node announces them.

Every announced transaction is fetched, so the node learns no wallet address. The transactions are unverified:
the node could have invented them.
"""

from __future__ import annotations

import secrets
import time
from collections.abc import Iterable, Iterator

from btclib.p2p import GetData, Inv, Inventory, InventoryType, Ping
from btclib.tx import Tx

from chain.connection import Address, PeerConnection, parsing_reply
from chain.connector import Connector
from chain.dialing import Dialer, Fallback
from chain.source import SILENT, ChainFault, ChainTx
from taproot import Network

_WAIT_S = 30.0


class Announcements:
    """A P2P connection on which a Bitcoin node announces new mempool transactions.

    It is separate from the connection that fetches blocks, which ignores such announcements.
    """

    def __init__(self, network: Network, addresses: Iterable[Address], connector: Connector) -> None:
        """Connect to the first node that relays transactions. Raise ChainFault if there is none."""
        fault = ChainFault("found no Bitcoin node")
        # Everything is fetched, so a connection in the clear shows nothing about the wallet.
        for _, peer in Dialer(network, connector, SILENT).dial(addresses, Fallback.AT_ONCE, relay=True):
            if isinstance(peer, ChainFault):
                fault = peer
            elif peer.takes_no_transactions:
                fault = ChainFault(peer.takes_no_transactions)
                peer.close()
            else:
                self._connection: PeerConnection = peer
                return
        raise fault

    def poll(self) -> Iterator[ChainTx]:
        """Yield the transactions announced since the last call. Raise ChainFault if the connection is lost."""
        yield from self._drain()
        yield from self._drain()  # collect the transactions that the first pass requested

    def _drain(self) -> Iterator[ChainTx]:
        connection, end = self._connection, time.monotonic() + _WAIT_S
        connection.send(Ping(secrets.randbits(64)))
        while (
            message := connection.receive("inv", "tx", "pong", wait_s=end - time.monotonic())
        ).command != "pong":
            with parsing_reply(connection.where):
                if message.command == "tx":
                    yield ChainTx.of(Tx.parse(message.payload))
                    continue
                new = [
                    item.hash
                    for item in Inv.parse(message.payload).items
                    if item.type_code == InventoryType.MSG_TX
                ]
            if new:
                connection.send(GetData([Inventory(InventoryType.MSG_WITNESS_TX, txid) for txid in new]))

    def close(self) -> None:
        """Close the connection."""
        self._connection.close()
