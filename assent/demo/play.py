"""A chain for trying things: it pays an address, and puts each transaction that it is given into a block."""

from __future__ import annotations

import time
from collections.abc import Callable
from pathlib import Path

from assent.demo.chain_server import ChainServer
from assent.demo.regtest import RegtestChain
from cluster.errors import ChainError
from cluster.storage.files import read_file, write_public
from taproot import Network, address_to_script

__all__ = ["play"]

AGE_S = 36 * 3_600
"""The chain begins so long ago: each block takes ten minutes of it, and none may lie in the future."""

LOOK_S = 0.3


def play(
    folder: Path, port: int, address: str, tell: Callable[[str], None], ready: Callable[[str], None]
) -> None:
    """Serve the chain in this folder on loopback until interrupted; `ready` is given where it is.

    An empty address is paid nothing. A coin is paid each time, and can be spent at once.
    """
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    with (
        RegtestChain(folder / "chain", _begun(folder / "begun")) as chain,
        ChainServer(chain, port) as server,
    ):
        if address:
            with server.turn:
                _, _, sats = chain.fund(address_to_script(address, Network.REGTEST))
            tell(f"paid {sats:_}sat to {address}")
        ready(server.url)
        mined: set[str] = set()
        while True:
            for txid in [one for one in server.sent if one not in mined]:
                mined.add(txid)
                with server.turn:
                    _mine(chain, server, txid, tell)
            time.sleep(LOOK_S)


def _mine(chain: RegtestChain, server: ChainServer, txid: str, tell: Callable[[str], None]) -> None:
    try:
        chain.mine([server.sent[txid]])
        tell(f"block {chain.height}: {txid}")
    except ChainError as refused:
        tell(f"{txid}: {refused}")


def _begun(file: Path) -> int:
    """When the chain in this folder began."""
    if not file.exists():
        write_public(file, str(int(time.time()) - AGE_S).encode())
    return int(read_file(file))
