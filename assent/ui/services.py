"""The wallet service as the dashboard asks it: the requests and answers are those of a phone."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Protocol

from assent._client.relayed.connection import OwnerProof, ServiceConnection
from assent.ui.passphrase import Owner
from cluster.io.storage.datadir import DataDir
from cluster.protocol.requests.service.phone_requests import Result, Wish, expect
from cluster.protocol.wallets.wallet import Wallet

__all__ = ["NodeRelay", "Service", "ask"]


class Service(Protocol):
    """A way to the wallet service."""

    def wallet(self, name: str) -> Wallet:
        """Return a wallet as this device itself knows it."""

    def call(self, name: str, wish: Wish, owner: Owner | None = None) -> tuple[bytes, Result]:
        """Return the answering client's identity key and its answer. Confirming a draft needs the `owner`."""


def ask[Wanted: Result](service: Service, name: str, wish: Wish, kind: type[Wanted]) -> Wanted:
    """Send a request that needs no passphrase, and return the answer. Raise the error that it reports."""
    return expect(service.call(name, wish)[1], kind)


@dataclass(frozen=True, slots=True)
class NodeRelay:
    """The first device's wallet service, reached through the node of a computer without a client."""

    datadir: DataDir

    def wallet(self, name: str) -> Wallet:
        """Return a wallet of the running node."""
        return ServiceConnection.open(self.datadir, name).wallet

    def call(self, name: str, wish: Wish, owner: Owner | None = None) -> tuple[bytes, Result]:
        """Have the node sign and send a request."""
        proof = None if owner is None else OwnerProof(owner.keys.identity().sign)
        return ServiceConnection.open(self.datadir, name).call(wish, proof)
