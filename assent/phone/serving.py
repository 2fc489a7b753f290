"""The process that `assent run` starts for phones: it has the client's key, and no share.

Each payment goes on in a process of its own, as under `assent pay`; what is unfinished is taken up again each minute.
"""

from __future__ import annotations

import select
import signal
import subprocess
import sys
import time
from contextlib import closing
from dataclasses import dataclass, field, replace

import click

from assent._client.payment import carry, understood
from assent._client.records import book_of
from assent._client.state import Known
from assent._device.program import handed_seed, started
from assent.cli.call import Call, common
from assent.phone.wallet_service import MOST_OPEN, PhoneWalletService, at_work
from cluster.errors import ClusterError, UsageError
from cluster.keys.seed import Seed
from cluster.process.config import read_config
from cluster.process.control_socket import ControlServer, Reply, Request
from cluster.process.hardening import conceal_process
from cluster.process.party import opened
from cluster.storage.datadir import DataDir
from cluster.walletdb.database import WalletDb
from cluster.walletdb.payments import ASKED_FOR_S, Payments, State
from cluster.walletdb.states import OnChain

__all__ = ["carry_payment", "serve_phones"]

ROUND_S = 60.0
WAIT_S = 600.0

_with_seed = click.option("--seed-fd", type=click.IntRange(0), required=True)


@click.command()
@common
@_with_seed
def serve_phones(call: Call, *, seed_fd: int) -> None:
    """Answer the errands of phones, until told to stop."""
    conceal_process()
    signal.signal(signal.SIGTERM, _leave)
    seed, datadir, gateway = (
        handed_seed(seed_fd),
        call.locate("client"),
        read_config(call.locate("coordinator")).door,
    )
    with opened(datadir, "client") as party:
        wallet_service = PhoneWalletService(
            call, party.keys(seed), party.need_roster(), () if gateway is None else gateway.payers
        )
    carriers = _Carriers(datadir, seed)

    def handle(request: Request) -> Reply:
        try:
            question = bytes.fromhex(str(request["errand"]))
        except (KeyError, ValueError):
            raise UsageError("this process answers the errands of phones, and nothing else") from None
        answer = wallet_service.answer(question)
        carriers.due_s = 0
        return {"answer": answer.hex()}

    with closing(ControlServer(datadir.control_socket, handle)) as server, closing(carriers):
        call.output.give({"ready": True}, "")
        while True:
            try:
                carriers.attend()
            except ClusterError as error:
                call.output.talk(f"payments from phones wait: {error}")
            poll = select.poll()
            for descriptor, flags in server.pollables():
                poll.register(descriptor, flags)
            poll.poll(5_000)
            server.service()


@dataclass(slots=True)
class _Carriers:
    """The processes of payments, each with when it was started."""

    datadir: DataDir
    seed: Seed
    due_s: float = 0
    _running: dict[tuple[bytes, int], tuple[subprocess.Popen[bytes], float]] = field(default_factory=dict)

    def attend(self) -> None:
        """Start one for each payment that has none, and had none within the minute."""
        now_s = time.monotonic()
        if now_s < self.due_s:
            return
        self.due_s = now_s + ROUND_S
        self._running = {
            key: one
            for key, one in self._running.items()
            if one[0].poll() is None or now_s < one[1] + ROUND_S
        }
        where = ["--datadir", str(self.datadir.root), "--network", self.datadir.network]
        for wallet_id, number in self._unfinished():
            alive = sum(process.poll() is None for process, _ in self._running.values())
            if (wallet_id, number) not in self._running and alive < 2 * MOST_OPEN:
                words = ["carry-payment", wallet_id.hex(), str(number), *where]
                self._running[wallet_id, number] = (
                    started(words, self.seed.expose(), option="--seed-fd"),
                    now_s,
                )

    def _unfinished(self) -> list[tuple[bytes, int]]:
        """What still has to be signed or sent. What is in a block ends here, unless a command waits for it."""
        with opened(self.datadir, "client") as party:
            wallets = [Known.of(one).wallet for one in book_of(party).wallets.values()]
        found = []
        for wallet in (one for one in wallets if self.datadir.coins_file(one.wallet_id).exists()):
            with WalletDb.opened(self.datadir, wallet) as book:
                payments = Payments(book)
                unfinished = payments.unfinished()
                for one in payments.typed():
                    if book.state(one.begun.txid) is OnChain.CONFIRMED and not payments.has_command(
                        one.begun
                    ):
                        payments.move(one.begun.number, State.CONFIRMED)
                    elif one.begun in unfinished and one.at_s > time.time() - ASKED_FOR_S:
                        found.append((wallet.wallet_id, one.begun.number))
        return found

    def close(self) -> None:
        """End them all; the next start goes on."""
        for process, _ in self._running.values():
            process.kill()
            process.wait()


@click.command()
@common
@_with_seed
@click.argument("wallet_id")
@click.argument("number", type=int)
def carry_payment(call: Call, *, seed_fd: int, wallet_id: str, number: int) -> None:
    """Have one payment from a phone signed, and send it."""
    conceal_process()
    keys = handed_seed(seed_fd).keys(call.locate().network)
    with at_work(call, keys, bytes.fromhex(wallet_id)) as (client, found):
        for one in found.payments.typed():
            if one.begun.number == number and one.begun in found.payments.unfinished():
                subject = understood(client, found, one.begun.psbt, one.begun.leaf)
                carry(client, found, one.begun, replace(subject, note=f"typed on {one.device}"), WAIT_S)


def _leave(number: int, frame: object) -> None:
    """End well, however often it is said."""
    signal.signal(number, signal.SIG_IGN)
    sys.exit(0)
