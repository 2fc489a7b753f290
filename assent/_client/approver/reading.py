"""Lets an approver read a wallet at the wallet service. The answers are only that client's claims."""

from __future__ import annotations

import os
from dataclasses import dataclass

from assent._client.approver.approver import LOOK_S
from assent._client.approver.calling import call_service
from cluster.admin.facts import called
from cluster.errors import PeerError
from cluster.process.device_connection import PersonConnection, now
from cluster.protocol.requests.service.phone_requests import Result, Wish, expect
from cluster.protocol.wallets.wallet import Wallet

__all__ = ["ApproverReader", "fetch_wallets"]


def fetch_wallets(connection: PersonConnection) -> list[Wallet]:
    """Return the wallets that this device has verified. Raise PeerError if no coordinator lists them."""
    person = connection.person
    connection.send(person.look(set(), now(), os.urandom(32)))
    if not connection.wait(lambda: person.is_loaded, LOOK_S):
        raise PeerError(connection.silence, code="coordinator-unreachable")
    return list(person.wallets.values())


@dataclass(frozen=True, slots=True)
class ApproverReader:
    """One wallet at the wallet service, as an approver reaches it."""

    connection: PersonConnection
    wallet: Wallet

    @classmethod
    def open(cls, connection: PersonConnection, name: str) -> ApproverReader:
        """Look up the wallet `name`, or the only one. Raise PeerError if no coordinator lists the wallets."""
        return cls(connection, called(name, fetch_wallets(connection)))

    def ask[Wanted: Result](self, wish: Wish, kind: type[Wanted]) -> Wanted:
        """Send a request that only reads, and return the answer. Raise the service's error, or PeerError."""
        return expect(call_service(self.connection, self.wallet.wallet_id, wish), kind)
