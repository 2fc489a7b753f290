"""Watches the mempool for incoming payments. A peer could invent them, so they are displayed but never stored."""

from __future__ import annotations

from collections.abc import Sequence

from chain.announced import Announcements
from chain.connector import Connector
from chain.source import ChainFault
from cluster.errors import ConfigError
from cluster.io.walletdb.backend_config import BackendConfig, NodeBackend
from cluster.io.walletdb.backends import nodes_of
from cluster.io.walletdb.database import WalletDb
from cluster.protocol.records.client.payment_terms import OnChain


class MempoolWatcher:
    """Listens for a wallet's unconfirmed payments, reconnecting after a failure. `trouble` holds the last error."""

    def __init__(self, book: WalletDb, places: Sequence[BackendConfig], socks: str) -> None:
        """Prepare to listen. Raise ConfigError if chain backends are configured but none of them is a P2P node."""
        if places and not any(isinstance(backend, NodeBackend) for backend in places):
            raise ConfigError(
                "only a Bitcoin node announces payments: add its HOST:PORT to `chain` in config.yaml"
            )
        self._database, self._backends, self._connector = book, places, Connector(socks)
        self._announcements: Announcements | None = None
        self.trouble = ""

    def events(self) -> list[dict[str, object]]:
        """Return an event for each output to this wallet that was announced since the last call."""
        events: list[dict[str, object]] = []
        network, query = (
            self._database.wallet.network,
            "SELECT place FROM script WHERE script = ? AND branch = 0",
        )
        try:
            if self._announcements is None:
                nodes = nodes_of(self._database.file.parent, network, self._backends, self._connector)
                self._announcements = Announcements(network, nodes, self._connector)
            for seen in self._announcements.poll():
                txid = seen.txid[::-1].hex()
                events += [
                    {"event": "announced", "index": vout, "address_index": index, "sats": sats, "txid": txid}
                    for vout, (script, sats) in enumerate(seen.pays)
                    for (index,) in self._database.rows(query, script)
                    if self._database.state(seen.txid) is not OnChain.CONFIRMED
                ]
            self.trouble = ""
        except ChainFault as fault:
            self.close()
            self.trouble = str(fault)
        return events

    def close(self) -> None:
        """Close the connection. Closing twice is harmless."""
        if self._announcements is not None:
            self._announcements.close()
            self._announcements = None
