"""The background process that makes payments on behalf of phones. `assent run` starts it.

It can request signatures as a client, but holds no key share. Each payment runs in its own subprocess, and
unfinished payments are retried every minute.
"""

from __future__ import annotations

import select
from collections.abc import Callable, Collection
from contextlib import closing
from typing import NoReturn

from assent.events import Progress
from assent.phone.wallet_service import PhoneWalletService
from cluster.errors import UsageError
from cluster.keys.seed import Seed
from cluster.process.control_socket import ControlServer, Reply, Request
from cluster.process.party import opened
from cluster.storage.datadir import DataDir

__all__ = ["serve"]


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

    def handle(request: Request) -> Reply:
        try:
            message = bytes.fromhex(str(request["errand"]))
        except (KeyError, ValueError):
            raise UsageError("this process answers only the wallet requests of phones") from None
        answer = service.answer(message)
        return {"answer": answer.hex()}

    with closing(ControlServer(datadir.control_socket, handle)) as server:
        on_ready()
        while True:
            poll = select.poll()
            for descriptor, flags in server.pollables():
                poll.register(descriptor, flags)
            poll.poll(5_000)
            server.service()
