"""New transactions, as a Bitcoin node announces them before any block has them.

All of them are fetched, so the node learns no address. Nothing proves one: the node may have made it up.
"""

from __future__ import annotations

import secrets
import time
from collections.abc import Iterable, Iterator

from btclib.p2p import GetData, Inv, Inventory, InventoryType, Ping
from btclib.tx import Tx

from chain.connection import Address, PeerConnection, believed
from chain.connector import Connector
from chain.source import ChainFault, Seen
from taproot import Network

_WAIT_S = 30.0


class Announcements:
    """A line of its own: on one that is asked for blocks, announcements would be skipped."""

    def __init__(self, network: Network, places: Iterable[Address], connector: Connector) -> None:
        """Connect to the first node that relays transactions; ChainFault if there is none."""
        fault = ChainFault("found no Bitcoin node")
        for host, port in places:
            try:
                self._line = PeerConnection(host, port, network, relay=True, connector=connector)
            except ChainFault as error:
                fault = error
                continue
            if not self._line.takes_no_transactions:
                return
            fault = ChainFault(self._line.takes_no_transactions)
            self._line.close()
        raise fault

    def heard(self) -> Iterator[Seen]:
        """What was announced since the last call; ChainFault when the line is lost."""
        yield from self._until_now()
        yield from self._until_now()  # what the first round asked for

    def _until_now(self) -> Iterator[Seen]:
        line, end = self._line, time.monotonic() + _WAIT_S
        line.send(Ping(secrets.randbits(64)))
        while (message := line.receive("inv", "tx", "pong", wait_s=end - time.monotonic())).command != "pong":
            with believed(line.where):
                if message.command == "tx":
                    yield Seen.of(Tx.parse(message.payload))
                    continue
                new = [
                    one.hash
                    for one in Inv.parse(message.payload).items
                    if one.type_code == InventoryType.MSG_TX
                ]
            if new:
                line.send(GetData([Inventory(InventoryType.MSG_WITNESS_TX, txid) for txid in new]))

    def close(self) -> None:
        """Hang up."""
        self._line.close()
