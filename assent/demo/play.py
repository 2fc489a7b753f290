"""The chain of `assent regtest`: it funds an address and mines every transaction that is broadcast to it."""

from __future__ import annotations

import signal
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from assent.demo.chain_server import ChainServer
from assent.demo.regtest import RegtestChain
from cluster.errors import ChainError, StateError
from cluster.io.presence import exists
from cluster.io.storage.files import read_file, write_public
from taproot import Network, address_to_script

__all__ = ["play"]

AGE_S = 36 * 3_600
"""Age of the chain's first block, in seconds. Blocks are ten minutes apart, and none may be in the future."""

POLL_S = 0.3


def play(
    folder: Path, port: int, address: str, report: Callable[[str], None], ready: Callable[[str], None]
) -> None:
    """Serve the chain stored in `folder` on loopback until interrupted.

    Each run funds `address`, unless it is empty, with one coin that is spendable at once. `report` receives a
    line for each funding and block, and `ready` receives the server's URL.

    Raises:
        StateError: `folder` was moved or deleted while the chain was running.
    """
    start_file = folder / "begun"
    if not exists(start_file):
        report(f"starting a new test chain in {folder}")
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    with (
        _deferred_interrupt() as is_interrupted,
        RegtestChain(folder / "chain", _start_time(start_file)) as chain,
        ChainServer(chain, port) as server,
    ):
        if address:
            with server.turn:
                _, _, sats = chain.fund(address_to_script(address, Network.REGTEST))
            report(f"paid {sats:_}sat to {address}")
        if not is_interrupted():
            ready(server.url)
        mined: set[str] = set()
        while not is_interrupted():
            if not exists(start_file):
                raise StateError(
                    f"{folder} was moved or deleted; to keep the test chain, put it back before you run "
                    "`assent regtest` again",
                    code="folder-missing",
                )
            for txid in [txid for txid in list(server.sent) if txid not in mined]:
                mined.add(txid)
                with server.turn:
                    _mine(chain, server, txid, report)
            time.sleep(POLL_S)


@contextmanager
def _deferred_interrupt() -> Iterator[Callable[[], bool]]:
    """Raise Ctrl-C after the `with` block. In the kernel's callbacks and destructors, Python prints and drops it."""
    received: list[int] = []
    earlier = signal.signal(signal.SIGINT, lambda number, frame: received.append(number))
    try:
        yield lambda: bool(received)
    finally:
        signal.signal(signal.SIGINT, earlier)
    if received:
        raise KeyboardInterrupt


def _mine(chain: RegtestChain, server: ChainServer, txid: str, report: Callable[[str], None]) -> None:
    try:
        chain.mine([server.sent[txid]])
        report(f"block {chain.height}: {txid}")
    except ChainError as error:
        report(f"{txid}: {error}")


def _start_time(file: Path) -> int:
    """Return the chain's start time, which the first run stores in `file`."""
    if not exists(file):
        write_public(file, str(int(time.time()) - AGE_S).encode())
    return int(read_file(file))
