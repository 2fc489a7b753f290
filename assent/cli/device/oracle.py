"""`assent oracle`: run a standalone UTXO oracle, and print an oracle's key."""

from __future__ import annotations

import sys
from functools import partial
from pathlib import Path

import click

from assent._device.directory.datadir import kdf_cost
from assent._device.directory.locating import find_oracle
from assent._device.oracles.oracle import (
    OracleOptions,
    Secrets,
    check_options,
    hide_members,
    node_oracle_key,
    open_oracle,
    place_for_oracle,
    standalone_key,
    standalone_status,
)
from assent._device.processes.processes import detached, log_file
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.mainnet import typed_acknowledgement
from assent.cli.common.options import cookie_file_option, kdf_memory_option, password_file_option
from assent.cli.common.process_log import log_flood_risk, log_stop, log_swap_risk, with_log_format
from assent.cli.money.backend_urls import Credentials, backends_of, proxy_of
from assent.events import Level
from assent.log import Log
from cluster.errors import StateError, UsageError, one_line
from cluster.features.oracles.process.settings import DEFAULT_LISTEN, OracleSettings
from cluster.features.oracles.process.standalone import serve_oracle
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.process.hardening import MEMORY_BYTES, bound_memory
from cluster.process.settings.oracle_config import MAX_HEIGHT
from curve import SecretScalar
from taproot import Network

__all__ = ["oracle", "print_status"]


@click.group()
def oracle() -> None:
    """Run a UTXO oracle, which signs what its chain backend reports for nodes that have none."""


@oracle.command("run")
@common
@passphrase_options
@click.option(
    "--chain",
    "urls",
    multiple=True,
    metavar="URL",
    help=(
        "The chain backend: http://127.0.0.1:8332 for Bitcoin Core's RPC, or HOST:PORT for a Bitcoin node that "
        "serves block filters. Several must agree. The first run needs it."
    ),
)
@cookie_file_option
@password_file_option
@click.option("--socks", metavar="HOST:PORT", help="Reach the backend through this SOCKS5 proxy, or `none`.")
@click.option(
    "--listen", metavar="tcp://ADDRESS:PORT", help=f"Where to answer anyone (default: {DEFAULT_LISTEN})."
)
@click.option(
    "--from",
    "first",
    type=click.IntRange(0, MAX_HEIGHT),
    metavar="HEIGHT",
    help=(
        "The first block to attest. Coins that are older cannot be proven with this oracle (default: about two "
        "hours before the first run)."
    ),
)
@click.option(
    "--background",
    is_flag=True,
    help="Return to the shell once it is ready, and log to oracle/run.log in the data directory.",
)
@kdf_memory_option
@with_log_format
def oracle_run(
    call: Call,
    *,
    urls: tuple[str, ...],
    cookie_file: Path | None,
    password_file: Path | None,
    socks: str | None,
    listen: str | None,
    first: int | None,
    background: bool,
    kdf_memory: int | None,
) -> None:
    """Run a standalone oracle until Ctrl-C or SIGTERM. It needs no wallet and no cluster.

    It signs each block's filter of spent coins, and the newest block every minute. The first run creates a key
    under a new passphrase, in oracle/NETWORK below the data directory (default network: regtest). The options are
    saved there, so later runs need only the passphrase.

    \b
    Examples:
      assent oracle run --network signet --chain http://127.0.0.1:38332 --from 250000
      assent oracle run --background
      assent oracle run --listen tcp://0.0.0.0:7714 --passphrase-file /run/credentials/passphrase
    """
    log = Log("oracle")
    datadir = find_oracle(call.datadir, call.network) or place_for_oracle(
        call.datadir, call.network or "regtest"
    )
    if (cookie_file or password_file) and not urls:
        raise UsageError(
            "--cookie-file and --password-file need --chain with the http:// URL of Bitcoin Core"
        )
    chain = (
        backends_of(urls, Network(datadir.network), Credentials(cookie_file, password_file)) if urls else None
    )
    options = OracleOptions(chain, listen, first, None if socks is None else proxy_of(socks))
    secrets = _secrets(call, log, kdf_memory, keeps_passphrase=background)
    check_options(datadir, options)
    if not exists(datadir.path):
        datadir.create()
    datadir.open()
    with datadir.lock():
        is_new = not exists(datadir.seed_file)
        settings, secret = open_oracle(datadir, options, secrets, partial(_acknowledgement, call))
        if is_new:
            call.output.talk(f"made a new key; to keep it, back up {datadir.seed_file} and its passphrase")
        if not background:
            _serve(call, log, datadir, settings, secret)
            return
    [address] = detached(["oracle", "run"], datadir, call.passphrase.read())["where"]
    _report_ready(call, datadir, settings, address)
    call.output.talk(f"it logs to {log_file(datadir)}; `assent stop --datadir {datadir.root}` stops it")


def _secrets(call: Call, log: Log, kdf_memory: int | None, *, keeps_passphrase: bool) -> Secrets:
    def new_passphrase() -> bytes:
        passphrase = call.new_passphrase()
        call.passphrase.kept[:] = [passphrase] if keeps_passphrase else []
        return passphrase

    unlock = call.keep_passphrase if keeps_passphrase else call.unlock
    return Secrets(new_passphrase, kdf_cost(kdf_memory), unlock, partial(log_swap_risk, log))


def _serve(call: Call, log: Log, datadir: DataDir, settings: OracleSettings, secret: SecretScalar) -> None:
    if fault := bound_memory(MEMORY_BYTES):  # only now, because the passphrase's key derivation needs more
        log_flood_risk(log, fault)
    if fault := hide_members(datadir, settings):
        log.warning("cannot give up access to the files of the node on this device", why=fault)

    def report(text: str) -> None:
        log.info("oracle", what=text, message=text)

    on_ready = partial(_report_ready, call, datadir, settings)
    log_stop(log, serve_oracle(datadir, settings, secret, on_ready, report))


def _report_ready(call: Call, datadir: DataDir, settings: OracleSettings, address: str) -> None:
    key = settings.key.hex()
    call.output.talk(f"ready oracle on {datadir.network}, listening at {address}, with the key {key}")
    facts = {"role": "oracle", "network": datadir.network, "where": [address], "key": key}
    call.output.give({"ready": True, **facts}, "")


def _acknowledgement(call: Call) -> str:
    try:
        return typed_acknowledgement(call.output)
    except click.Abort:
        if sys.stdin.isatty():
            raise
        return ""  # a service manager must see a wrong configuration, which no restart mends


@oracle.command("key")
@common
@passphrase_options
@click.option(
    "--node", is_flag=True, help="Print the node's key, on a device that also has a standalone oracle."
)
def oracle_key(call: Call, *, node: bool) -> None:
    """Print this device's oracle key, as the line to add under `chain: oracles:` in a node's policy.

    A node's key needs the passphrase. A standalone oracle's does not.

    \b
    Examples:
      assent oracle key
      assent oracle key --json
    """
    datadir = None if node else find_oracle(call.datadir, call.network)
    if datadir is None:
        shown = node_oracle_key(call.locate() if node else _node_datadir(call), call.unlock)
    else:
        shown = standalone_key(datadir)
    if not shown.is_on:
        advice = (
            f"this node is no oracle yet: add `oracle: true` to {call.locate().config_file} and restart it"
        )
        call.output.talk(advice, Level.WARNING)
    if datadir is not None:
        file = DataDir(datadir.root.parent, datadir.network).beside("coordinator").config_file
        where = (
            file if exists(file) else "the coordinator's config.yaml (on a first device, below coordinator/)"
        )
        call.output.talk(
            f"List this oracle's address under `oracles:` in {where}, and restart the coordinator."
        )
    use = "" if datadir is None else " A standalone oracle also needs `use: filters` there."
    call.output.talk(
        "Add this line under `chain: oracles:` in the policy, with one line for each oracle. "
        f"Under `chain:`, `need` must be more than half of them.{use}"
    )
    call.output.give(shown, f'    "{shown.name}": "{shown.key}"')


def _node_datadir(call: Call) -> DataDir:
    try:
        return call.locate()
    except StateError as error:
        if error.code != "no-datadir":
            raise
        raise StateError(
            "no oracle or node here; `assent oracle run --chain URL` makes a standalone oracle and its key",
            code="no-datadir",
        ) from None


def print_status(call: Call, datadir: DataDir) -> None:
    """Print the state of a standalone oracle, for `assent status`."""
    status = standalone_status(datadir)
    blocks = (
        "none yet"
        if status.height is None
        else f"{status.first} to {status.height}; older coins cannot be proven"
    )
    state = f"  SILENT: {one_line(status.silent)}" if status.silent else "  attesting"
    rows = [
        f"oracle on {status.network}, listening at {status.listen}",
        f"  key: {status.key}",
        call.output.styled(state, Level.WARNING if status.silent else Level.INFO),
        f"  blocks: {blocks}",
        f"  queries answered since it started: {status.answered}",
    ]
    call.output.give(status, "\n".join(rows))
