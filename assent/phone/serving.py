"""The background process that makes payments on behalf of phones. `assent run` starts it.

It can request signatures as a client, but holds no key share. Each payment runs in its own subprocess, and
unfinished payments are retried every minute.
"""

from __future__ import annotations

import select
import subprocess
import time
from collections.abc import Callable, Collection
from contextlib import closing
from dataclasses import dataclass, field
from typing import ClassVar, NamedTuple, NoReturn

from assent._client import remote_payment
from assent._device.program import started
from assent.events import Event, Level, Progress
from assent.phone.wallet_service import PhoneWalletService, open_wallet
from cluster.errors import ClusterError, UsageError
from cluster.keys.seed import Keys, Seed
from cluster.process.control_socket import ControlServer, Reply, Request
from cluster.process.party import opened
from cluster.storage.datadir import DataDir

__all__ = ["RetryFailed", "finish_payment", "serve"]

RETRY_S = 60.0
WAIT_S = 600.0


class RetryFailed(Event, frozen=True):
    """The service could not read the phones' unfinished payments, so it resumed none. It tries again in a minute."""

    level: ClassVar[Level] = Level.WARNING
    reason: str

    def describe(self) -> str:
        """Return a warning that the phones' payments could not be resumed, with the reason."""
        return f"cannot resume the payments from phones, and will retry: {self.reason}"


def serve(
    progress: Progress,
    datadir: DataDir,
    seed: Seed,
    payers: Collection[str] | None,
    on_ready: Callable[[], None],
) -> NoReturn:
    """Answer phones' balance and payment requests until interrupted.

    The coordinator forwards the requests to the client's control socket in `datadir`. `payers` lists the
    phones, by node name, that may make payments. None allows every node of the wallet.
    """
    with opened(datadir, "client") as party:
        service = PhoneWalletService(progress, datadir, party.keys(seed), party.need_roster(), payers)
    workers = _Workers(datadir, seed)

    def handle(request: Request) -> Reply:
        try:
            message = bytes.fromhex(str(request["errand"]))
        except (KeyError, ValueError):
            raise UsageError("this process answers only the wallet requests of phones") from None
        answer = service.answer(message)
        workers.due_s = 0
        return {"answer": answer.hex()}

    with closing(ControlServer(datadir.control_socket, handle)) as server, closing(workers):
        on_ready()
        while True:
            try:
                workers.start_due()
            except ClusterError as error:
                progress(RetryFailed(str(error)))
            poll = select.poll()
            for descriptor, flags in server.pollables():
                poll.register(descriptor, flags)
            poll.poll(5_000)
            server.service()


def finish_payment(progress: Progress, datadir: DataDir, keys: Keys, wallet_id: bytes, number: int) -> None:
    """Have the nodes sign a phone's stored payment `number`, and broadcast it. This runs in a subprocess of `serve`."""
    with open_wallet(progress, datadir, keys, wallet_id) as (client, wallet):
        remote_payment.finish(client, wallet, number, WAIT_S)


class _Worker(NamedTuple):
    process: subprocess.Popen[bytes]
    started_s: float


@dataclass(slots=True)
class _Workers:
    """The subprocesses that finish payments, by wallet id and payment number."""

    datadir: DataDir
    seed: Seed
    due_s: float = 0
    _recent: dict[tuple[bytes, int], _Worker] = field(default_factory=dict)

    def start_due(self) -> None:
        """Start a subprocess for each unfinished payment.

        A payment is skipped if its previous subprocess is still running or was started less than a minute ago.
        """
        now_s = time.monotonic()
        if now_s < self.due_s:
            return
        self.due_s = now_s + RETRY_S
        self._recent = {
            key: worker
            for key, worker in self._recent.items()
            if worker.process.poll() is None or now_s < worker.started_s + RETRY_S
        }
        where = ["--datadir", str(self.datadir.root), "--network", self.datadir.network]
        for wallet_id, number in remote_payment.sweep_unfinished(self.datadir):
            running = sum(worker.process.poll() is None for worker in self._recent.values())
            if (wallet_id, number) not in self._recent and running < 2 * remote_payment.MAX_OPEN:
                arguments = ["carry-payment", wallet_id.hex(), str(number), *where]
                process = started(arguments, self.seed.expose(), option="--seed-fd")
                self._recent[wallet_id, number] = _Worker(process, now_s)

    def close(self) -> None:
        """Kill all subprocesses. Their payments are resumed when the service starts again."""
        for worker in self._recent.values():
            worker.process.kill()
            worker.process.wait()
