"""The hidden commands with which `assent run` starts the wallet service for phones."""

from __future__ import annotations

import signal
import sys

import click

from assent._device.program import handed_seed
from assent.cli.call import Call, common
from assent.phone import serving
from cluster.process.config import read_config
from cluster.process.hardening import conceal_process

__all__ = ["carry_payment", "serve_phones"]

_seed_option = click.option(
    "--seed-fd",
    type=click.IntRange(0),
    required=True,
    help="Read the client's seed from this file descriptor.",
)


@click.command()
@common
@_seed_option
def serve_phones(call: Call, *, seed_fd: int) -> None:
    """Answer the wallet requests of phones until stopped."""
    conceal_process()
    signal.signal(signal.SIGTERM, _exit_once)
    seed, datadir = handed_seed(seed_fd), call.locate("client")
    gateway = read_config(call.locate("coordinator")).door
    payers = () if gateway is None else gateway.payers
    serving.serve(call.output.report, datadir, seed, payers, lambda: call.output.give({"ready": True}, ""))


@click.command()
@common
@_seed_option
@click.argument("wallet_id")
@click.argument("number", type=int)
def carry_payment(call: Call, *, seed_fd: int, wallet_id: str, number: int) -> None:
    """Sign and broadcast one payment that was entered on a phone."""
    conceal_process()
    datadir = call.locate("client")
    keys = handed_seed(seed_fd).keys(datadir.network)
    serving.finish_payment(call.output.report, datadir, keys, bytes.fromhex(wallet_id), number)


def _exit_once(number: int, frame: object) -> None:
    """Exit cleanly, and ignore repeats of the signal during the cleanup."""
    signal.signal(number, signal.SIG_IGN)
    sys.exit(0)
