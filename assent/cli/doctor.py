"""`assent doctor`: what could cost this device's owner coins or days, each with what mends it."""

from __future__ import annotations

import os
import time
from collections.abc import Iterator
from contextlib import closing
from dataclasses import asdict, dataclass
from pathlib import Path

import click

from assent._client.sync_progress import SyncProgress
from assent.cli.call import Call, common
from assent.node import Node
from chain.source import ChainFault, Reporter
from cluster.admin.replies import NodeStatus
from cluster.errors import ClusterError, ConfigError
from cluster.messages.states import Stage
from cluster.process.config import Config, read_config
from cluster.storage.datadir import DataDir
from cluster.storage.files import write_private
from cluster.transport.connector import LinkState
from cluster.walletdb.backends import reach
from cluster.wallets.backup import read_backup

__all__ = ["doctor", "has_copy_outside", "store_copy"]

NEEDS_HANDS = 3
"""The exit code where something is found: the machine is not as it should be."""

CONNECT_S = 5.0
"""So long a node that was just started has to reach its coordinator."""

_ALONE = ("tcp://127.", "tcp://localhost:", "tcp://[::1]:")


@dataclass(frozen=True, slots=True)
class Problem:
    """Something that is not as it should be, and what to do."""

    code: str
    text: str
    do: str


@click.command()
@common
def doctor(call: Call) -> None:
    """Check a node's or client's device, its chain backend included, and say how to fix each problem."""
    datadir = call.locate()
    config = read_config(datadir)
    if config.role not in ("node", "client"):
        raise ConfigError(
            f"{datadir.path}: this is a {config.role}'s data directory, and this command is for a node or a client"
        )
    found = [*_anchor(datadir, config), *_running(datadir, config)] if config.role == "node" else []
    for party in {one.path: one for one in (datadir, call.locate("client"))}.values():
        found += _backend(party, SyncProgress(call.output.report))
    text = "\n".join(f"{one.text}\n  {one.do}" for one in found)
    call.output.give({"found": [asdict(one) for one in found]}, text or "all is well here")
    if found:
        raise click.exceptions.Exit(NEEDS_HANDS)


def _backend(datadir: DataDir, reporter: Reporter) -> Iterator[Problem]:
    config = read_config(datadir)
    if not config.chain and (config.role == "node" or config.network == "regtest"):
        return  # it uses none
    try:
        with closing(
            reach(datadir.headers_file, config.network, config.chain, config.socks, reporter)
        ) as source:
            source.follow()
            for warning in source.warnings():
                reporter.warn(f"warning: {warning}")
    except (ChainFault, ClusterError) as fault:
        use = "assent chain use URL --node" if config.role == "node" else "assent chain use URL"
        yield Problem(
            "chain-away",
            f"the {config.role}'s chain backend does not work: {fault}",
            f"start it, or choose another with `{use}`",
        )


def _anchor(datadir: DataDir, config: Config) -> Iterator[Problem]:
    mend = (
        f"write `anchor: /media/key/{config.name}.anchor` (a file on another disk that stays in) into "
        f"{datadir.config_file}; then `assent stop` and `assent run`, while the other devices are on"
    )
    if not config.anchor:
        yield Problem(
            "no-anchor", "no anchor: after a restart this node signs nothing until its peers answer", mend
        )
    elif not Path(config.anchor).parent.is_dir():
        yield Problem("anchor-away", f"the disk of the anchor is away: {config.anchor}", "bring it back")
    elif os.stat(Path(config.anchor).parent).st_dev == os.stat(datadir.path).st_dev:
        text = (
            "the anchor is on the disk of the records: who puts back an old copy of that disk puts back both"
        )
        yield Problem("anchor-beside", text, mend)


def _running(datadir: DataDir, config: Config) -> Iterator[Problem]:
    """What only a running node knows."""
    if not Node(datadir).is_running():
        yield Problem("stopped", "this node does not run: nobody can sign with it", "`assent run`")
        return
    facts = _settled(datadir)
    for name, state in facts.links.items():
        if state != LinkState.CONNECTED.value:
            yield Problem(
                "coordinator-away",
                f"coordinator {name} cannot be reached ({state}): no payment gets here",
                "`assent run` on its device; if its address is new, say so under `coordinators:` in "
                f"{datadir.config_file} (assent pages start-and-join)",
            )
    if facts.clock_off_ms:
        yield Problem(
            "clock", f"wrong clock: {facts.clocks_say}", "`sudo timedatectl set-ntp true`, or set it by hand"
        )
    if not facts.policies:
        yield Problem(
            "no-policy", "no policy is in force: this node refuses everything", "`assent policy set FILE`"
        )
    for wallet in facts.wallets:
        if wallet.stage == Stage.COMPLETE and not has_copy_outside(datadir, wallet.wallet_id):
            yield Problem(
                "no-copy-outside",
                f"no copy of the backup of wallet {wallet.name} is known outside this disk",
                f"`assent backup show --wallet {wallet.name} --out /media/stick/{wallet.name}.json`, then "
                "`assent backup check` with that file; keep it with a paper, away from all devices",
            )
    if facts.wallets and not config.coordinators:
        yield from _one_machine(datadir, facts.wallets[0].name)


def _one_machine(datadir: DataDir, wallet: str) -> Iterator[Problem]:
    """Where the devices meet at an address that leads nowhere else, all of them are here."""
    file = Node(datadir).backup(wallet).file
    where = [one.endpoint for one in read_backup(file.encode())[0].read_roster().coordinators]
    if all(endpoint.startswith(_ALONE) for endpoint in where):
        yield Problem(
            "one-machine",
            f"all devices are on this machine ({where[0]}): who has it, or its disk, has all of them",
            "fine for trying; for money begin on devices of their own: `assent start --listen HOST:7711`",
        )


def store_copy(datadir: DataDir, wallet_id: str, copy: Path) -> None:
    """A whole copy of a backup was shown that lies on another disk than this node's records."""
    if copy.exists() and os.stat(copy).st_dev != os.stat(datadir.path).st_dev:
        write_private(_marker(datadir, wallet_id), f"{copy.absolute()}\n".encode())


def has_copy_outside(datadir: DataDir, wallet_id: str) -> bool:
    """Whether such a copy was ever shown."""
    return _marker(datadir, wallet_id).exists()


def _marker(datadir: DataDir, wallet_id: str) -> Path:
    return datadir.backup_dir / f"{wallet_id[:16]}.outside"


def _settled(datadir: DataDir) -> NodeStatus:
    """How the node stands, once its line had time to come up."""
    end = time.monotonic() + CONNECT_S
    while True:
        facts = Node(datadir).status()
        if (
            all(state == LinkState.CONNECTED.value for state in facts.links.values())
            or time.monotonic() > end
        ):
            return facts
        time.sleep(0.2)
