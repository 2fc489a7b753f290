"""`assent regtest`: a private chain with worthless coins, for trying a wallet."""

from __future__ import annotations

import click

from assent._client.addresses.addresses import last_address, new_address
from assent._client.backend.advice import private_chain_dir
from assent._device.settings.regtest import use_private_chain
from assent.cli.common.call import Call, common
from assent.cli.common.client import client_datadir
from cluster.errors import ConfigError

__all__ = ["regtest"]

PORT = 7713
"""The default port of the test chain's Electrum server. The coordinator and the phone gateway use 7711 and 7712."""


@click.command()
@common
@click.option("--wallet", default="", help="Wallet to fund (needed only if there are several).")
@click.option(
    "--port",
    type=click.IntRange(1, 65_535),
    default=PORT,
    show_default=True,
    help="TCP port of the chain's Electrum server, on loopback.",
)
def regtest(call: Call, *, wallet: str, port: int) -> None:
    """Run a private test chain that funds this wallet, until Ctrl-C.

    Each payment is mined at once, and Bitcoin Core's own validation code checks every block. Run `assent
    balance` and `assent pay` in another terminal.
    """
    from assent.demo.play import play

    datadir = client_datadir(call)
    if datadir.network != "regtest":
        raise ConfigError(
            f"this command funds only regtest wallets, and {datadir.path} is on {datadir.network}",
            code="wrong-network",
        )
    last = last_address(datadir, wallet)
    address = last[0] if last else new_address(call.output.report, datadir, wallet, sync=False).address
    use_private_chain(datadir, port)

    def ready(url: str) -> None:
        call.output.talk("In another terminal, try `assent balance` and `assent pay ADDRESS 0.001 BTC`.")
        call.output.give({"chain": url, "address": address}, "")

    play(private_chain_dir(datadir), port, address, call.output.talk, ready)
