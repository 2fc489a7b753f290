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
from cluster.walletdb.backend_config import ElectrumPlace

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

    place = call.place("client")
    if place.network != "regtest":
        raise ConfigError(f"{place.path}: this wallet is on {place.network}, where coins come from others")
    address, _ = client_address(place, wallet, new=False, index=None)
    _ask_there(place, port)

    def ready(url: str) -> None:
        call.output.talk("in another terminal: assent balance, and assent pay ADDRESS 0.001btc")
        call.output.give({"chain": url, "address": address}, "")

    play(_folder(place), port, address, call.output.talk, ready)


def _folder(place: DataDir) -> Path:
    return place.path / "chain-for-trying"


def _ask_there(place: DataDir, port: int) -> None:
    """Have the wallet ask this chain; ConfigError where its owner named another."""
    config, wanted = read_config(place), (ElectrumPlace("127.0.0.1", port, secure=False),)
    if not config.chain:
        store_chain(place, wanted, config.socks)
    elif config.chain != wanted:
        raise ConfigError(
            f"{place.config_file}: `chain` names another chain; `assent chain use default` removes that setting"
        )
