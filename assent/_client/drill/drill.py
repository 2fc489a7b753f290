"""Run a drill (test signature): each node proves that its share can sign and that its wallet data matches."""

from __future__ import annotations

import os
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from assent._client.backups.backups import check_copy, clients_backup, read_backup_file, report_epoch
from assent._client.datadir.records import wallet_of
from assent._client.drill.results import store_drilled
from assent._client.new_wallets.keygen import with_newest_roster
from assent._client.session import ClientSession
from assent.events import Event
from cluster.devices.client_wallets import Proposed
from cluster.errors import PeerError, Refused
from cluster.process.device_connection import now
from cluster.protocol.requests.drills import copy_digest
from cluster.protocol.wallets.backup import Backup

__all__ = ["CopyIntact", "DrillResult", "NodeOutcome", "run_drill"]


class CopyIntact(Event, frozen=True):
    """A backup file matches the client's copy of the wallet."""

    file: str
    wallet: str

    def describe(self) -> str:
        """Return a message that the backup file is an intact copy."""
        return f"{self.file}: an intact copy of wallet {self.wallet}"


@dataclass(frozen=True, slots=True)
class NodeOutcome:
    """One node's result in a drill (test signature).

    `outcome` is `signs` on success, and otherwise a failure code. `clock_off_ms` is normally 0. If the node's
    clock is so wrong that its messages are ignored, it is the clock's offset in milliseconds. `other_release` is
    the line that names both releases, if the node runs another. `lacked_quorum` is True if it was ready, but too few
    others were.
    """

    node: str
    outcome: str
    clock_off_ms: int
    other_release: str
    lacked_quorum: bool

    @property
    def signs(self) -> bool:
        """True if the node produced a valid test signature."""
        return self.outcome == "signs"


@dataclass(frozen=True, slots=True)
class DrillResult:
    """The outcome of a drill (test signature) for each node of a wallet."""

    wallet: str
    passed: bool
    nodes: tuple[NodeOutcome, ...]


def run_drill(client: ClientSession, wallet_name: str, backup: Path | None, timeout_s: int) -> DrillResult:
    """Test that every node of a wallet can still sign, by having each sign a random challenge.

    If `backup` is given, first check that this backup file matches the wallet.

    Raises:
        ConfigError: the backup file is damaged or does not match.
        Refused: the coordinator rejected the test.
        PeerError: the test took longer than `timeout_s` seconds.
    """
    entry = wallet_of(client.book, wallet_name)
    copy = None if backup is None else _intact_copy(client, entry, backup)
    client = with_newest_roster(client)  # other nodes may hold the key by now
    wallet = client.book.by_id[entry.charter.wallet_id]
    if backup is not None and copy is not None:
        report_epoch(backup, copy, client.party.need_roster_store().history, client.progress)
    with client.line() as connection:
        drill_id, step = connection.client.drill(wallet, copy_digest(wallet), now(), os.urandom(32))
        view = connection.client.drills[drill_id]
        connection.send(step)
        connection.wait(lambda: view.over or bool(view.rejected), timeout_s)
        fault, endpoint, wall_ms = connection.client.trouble, connection.where, now().wall_ms
        is_heard = connection.client.cluster.heard
        mismatches = connection.client.members.mismatches()
        clocks = {
            identity: node.clock_off_ms(wall_ms) for identity, node in connection.client.cluster.nodes.items()
        }
    if view.rejected:
        raise Refused(f"the coordinator rejected the drill ({view.rejected})", code="drill-rejected")
    roster, identities = client.party.need_roster(), [member.identity for member in wallet.charter.members]
    unasked = view.unasked()
    nodes = tuple(
        NodeOutcome(
            roster.name_of(node),
            view.word(node),
            clocks.get(node, 0),
            mismatches.get(node, ""),
            node in unasked,
        )
        for node in identities
    )
    store_drilled(client.party.datadir, wallet, (node for node in identities if view.word(node) == "signs"))
    if not view.over:
        silent = [node for node in nodes if node.outcome == "silent"]
        raise _timeout(endpoint, fault, silent, is_heard=is_heard)
    return DrillResult(wallet.charter.name, view.whole, nodes)


def _intact_copy(client: ClientSession, entry: Proposed, path: Path) -> Backup:
    copy, _ = read_backup_file(path)
    check_copy(path, copy, clients_backup(client.party, client.book, entry))
    client.progress(CopyIntact(str(path), entry.charter.name))
    return copy


def _timeout(endpoint: str, fault: str, silent: Sequence[NodeOutcome], *, is_heard: bool) -> PeerError:
    problem = f"{endpoint} did not finish the drill in time{f' ({fault})' if fault else ''}"
    if not is_heard:
        advice = "check that the coordinator runs (`assent run`)"
    elif lines := [node.other_release for node in silent if node.other_release]:
        advice = "; ".join(lines)
    elif silent:
        names = ", ".join(node.node for node in silent)
        advice = f"no result yet from {names}; start each with `assent run`, or raise --timeout"
    else:
        advice = "raise --timeout"
    return PeerError(f"{problem}; {advice}", code="drill-timeout")
