"""The first device's wallet service on an in-memory chain, as another device of the cluster talks to it."""

from __future__ import annotations

import os
from contextlib import suppress

from worlds.client_wallet import client_wallet
from worlds.own_rounds import drive
from worlds.paper_money import Pocket
from worlds.phones import STRANGER

from assent._client.datadir.records import wallets_of_client
from assent._client.session import ClientSession
from assent.events import ignore
from assent.phone.wallet_service import PhoneWalletService
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.protocol.requests.service.phone_requests import (
    PhoneRequest,
    Result,
    read_result,
    write_phone_request,
)


class Counter:
    """Call it with a request to get the service's verified answer, or its error."""

    def __init__(self, pocket: Pocket) -> None:
        self.pocket, self.world = pocket, pocket.home.world
        self.datadir = DataDir(pocket.home.datadir.root.with_name("client"), "regtest")
        self.restart()

    def restart(self) -> None:
        self.wallet_service = PhoneWalletService(
            ignore, self.datadir, self.world.keys["client"], self.world.roster
        )

    def question(self, wish, who="node1") -> bytes:
        identity = self.world.seats[who].identity if who else STRANGER
        request = PhoneRequest(self.pocket.wallet.wallet_id, os.urandom(16), wish, "client")
        return write_phone_request(request, identity, self.world.roster)

    def answer(self, question: bytes):
        return read_result(self.wallet_service.answer(question), question, self.world.roster, Result)[1]

    def __call__(self, wish, who="node1"):
        return self.answer(self.question(wish, who))

    def carries(self) -> None:
        """Advance every open payment once, as the running service would."""
        with opened(self.datadir, "client") as party:
            client = ClientSession(ignore, party, self.world.keys["client"], wallets_of_client(party))
            with client_wallet(client, "") as wallet:
                for payment in wallet.ledger.state().holders():
                    with suppress(ClusterError):
                        drive(client, wallet, payment.id)
