"""Payments to a wallet that a Bitcoin node announces. They are shown and never booked: only a block proves one."""

from __future__ import annotations

from collections.abc import Sequence

from chain.announced import Announcements
from chain.connector import Connector
from chain.source import ChainFault
from cluster.errors import ConfigError
from cluster.walletdb.backend_config import ChainPlace, NodeBackend
from cluster.walletdb.backends import nodes_of
from cluster.walletdb.database import WalletDb
from cluster.walletdb.states import OnChain


class Coming:
    """Listens for one wallet, and dials again after a fault; `trouble` says why nothing is heard."""

    def __init__(self, book: WalletDb, places: Sequence[ChainPlace], socks: str) -> None:
        """ConfigError where only servers are named."""
        if places and not any(isinstance(one, NodeBackend) for one in places):
            raise ConfigError(
                "only a Bitcoin node announces payments: add its HOST:PORT to `chain` in config.yaml"
            )
        self._book, self._places, self._connector = book, places, Connector(socks)
        self._line: Announcements | None = None
        self.trouble = ""

    def events(self) -> list[dict[str, object]]:
        """Each coin that was announced since the last call."""
        found: list[dict[str, object]] = []
        network, query = self._book.wallet.network, "SELECT place FROM script WHERE script = ? AND branch = 0"
        try:
            if self._line is None:
                nodes = nodes_of(self._book.file.parent, network, self._places, self._connector)
                self._line = Announcements(network, nodes, self._connector)
            for seen in self._line.heard():
                txid = seen.txid[::-1].hex()
                found += [
                    {"event": "announced", "index": vout, "address_index": place, "sats": sats, "txid": txid}
                    for vout, (script, sats) in enumerate(seen.pays)
                    for (place,) in self._book.rows(query, script)
                    if self._book.state(seen.txid) is not OnChain.CONFIRMED
                ]
            self.trouble = ""
        except ChainFault as fault:
            self.close()
            self.trouble = str(fault)
        return found

    def close(self) -> None:
        """Hang up; harmless twice."""
        if self._line is not None:
            self._line.close()
            self._line = None
