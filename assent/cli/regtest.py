"""`assent regtest`: money that is worth nothing, for trying a wallet."""

from __future__ import annotations

from pathlib import Path

import click

from assent.cli.addresses import client_address
from assent.cli.call import Call, common
from cluster.errors import ConfigError
from cluster.process.config import read_config
from cluster.process.config_edit import store_chain
from cluster.storage.datadir import DataDir
from cluster.walletdb.backend_config import ElectrumBackend

__all__ = ["regtest"]

PORT = 7713
"""After those of the coordinator and of its door."""


@click.command()
@common
@click.option("--wallet", default="", help="Which wallet is paid (only needed if there are several).")
@click.option(
    "--port", type=click.IntRange(1, 65_535), default=PORT, show_default=True, help="On this machine only."
)
def regtest(call: Call, *, wallet: str, port: int) -> None:
    """Run a private chain that pays this wallet, and puts each of its payments into a block, until Ctrl-C.

    Blocks are judged by Bitcoin Core's own validation code. Use another terminal for `assent balance` and `assent pay`.
    """
    from assent.demo.play import play

    datadir = call.locate("client")
    if datadir.network != "regtest":
        raise ConfigError(
            f"{datadir.path}: this wallet is on {datadir.network}, where coins come from others"
        )
    address, _ = client_address(datadir, wallet, new=False, index=None)
    _ask_there(datadir, port)

    def ready(url: str) -> None:
        call.output.talk("in another terminal: assent balance, and assent pay ADDRESS 0.001btc")
        call.output.give({"chain": url, "address": address}, "")

    play(_folder(datadir), port, address, call.output.talk, ready)


def _folder(datadir: DataDir) -> Path:
    return datadir.path / "chain-for-trying"


def _ask_there(datadir: DataDir, port: int) -> None:
    """Have the wallet ask this chain; ConfigError where its owner named another."""
    config, wanted = read_config(datadir), (ElectrumBackend("127.0.0.1", port, secure=False),)
    if not config.chain:
        store_chain(datadir, wanted, config.socks)
    elif config.chain != wanted:
        raise ConfigError(
            f"{datadir.config_file}: `chain` names another chain; `assent chain use default` removes that setting"
        )
