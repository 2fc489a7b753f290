"""Copies of a cluster's links outside a record log: in a backup, in evidence, or in an audit."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import accumulate

from msgspec.structs import replace

from cluster.errors import ConfigError, StateError
from cluster.protocol.members.effective import chain_of, current_charter, effective_roster
from cluster.protocol.members.history import History, acknowledgements_last
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.quorum import counted_signatures, majority
from cluster.protocol.members.share_chain import ShareChain
from cluster.protocol.members.statements import NodeEdits
from cluster.protocol.messages.changes.members import Link
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.records.journal import RosterRecord
from cluster.protocol.records.log import Record
from cluster.protocol.records.members import LinkRecord
from cluster.protocol.records.table import note
from cluster.protocol.roster.roster import Roster, RosterError, digest
from cluster.protocol.wallets.backup import Backup, BackupError, Sharing, decode_backup
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.origin import origin_of, with_holders
from cluster.protocol.wallets.wallet import Wallet

MAX_COPIED_BYTES = 2 * 1024 * 1024
"""The most bytes of links in one file: 2 KiB for each of the most links that a cluster can have."""

MAX_RESHARED_BYTES = 3 * 1024 * 1024
"""The most bytes of links in a backup after a change of nodes."""


def copied_links(history: History, max_bytes: int = MAX_COPIED_BYTES) -> tuple[Link, ...]:
    """Return the links for a file, parents first. If not all fit, those that do lead to an earlier epoch."""
    links = [link for _, link in _roster_links(history)]
    links += (link for chain in history.shares.values() for _, link in chain.needed_links())
    sizes = accumulate(len(encode(link)) for link in links)
    return tuple(link for link, size in zip(links, sizes, strict=True) if size <= max_bytes)


def short_links(history: History, wallet_ids: Collection[bytes]) -> tuple[Link, ...]:
    """Return the roster links and these wallets' share links, without acknowledgements that later ones imply."""
    implied = {epoch.id for epoch in history.final.line()} - {history.final.id}
    links = [
        replace(link, acknowledgements=()) if key in implied else link for key, link in _roster_links(history)
    ]
    for chain in history.shares.values():
        if chain.origin.wallet_id in wallet_ids:
            links += _share_links(chain)
    return tuple(links)


def _roster_links(history: History) -> Iterator[tuple[bytes, Link]]:
    line = {epoch.id for epoch in history.current.line()}
    for key, known in history.links.items():
        # A rival that lost may have been acknowledged since. A reader must not take it for the final epoch.
        link = known if key in line else replace(known, acknowledgements=())
        parent = history.epochs[link.parent]
        needs_proof = counted_signatures(link, parent) < majority(parent.roster)
        yield key, link if needs_proof else replace(link, wallet=None)


def _share_links(chain: ShareChain) -> Iterator[Link]:
    final, earlier = chain.final, tuple(chain.final.line())[1:]
    holders = {key for epoch in earlier for key in epoch.target.holders}
    # A holder that retired has acknowledged only an earlier epoch, which must then be shown to be final too.
    stands_alone = holders - final.target.gone(Exit.RENEWED) <= chain.acknowledgers(final)
    implied = {epoch.id for epoch in earlier if stands_alone}
    for key, link in chain.needed_links():
        yield replace(link, acknowledgements=()) if key in implied else link


def has_changed_nodes(history: History) -> bool:
    """Return True if any link changes the nodes or deals new shares."""
    return any(isinstance(epoch.edits, NodeEdits) for epoch in history.epochs.values())


def verified_history(first: Roster, links: Iterable[Link] = ()) -> History:
    """Verify links, given parents first and perhaps repeatedly. Raise RosterError if one is invalid."""
    history = History(first, digest(encode(first)))
    for link in acknowledgements_last(links):
        if news := history.verified(link):
            history.add(news)
    return history


def with_history(backup: Backup, history: History) -> Backup:
    """Return a backup with the links of `history` in place of its own.

    Raises:
        BackupError: the wallet's members are no nodes of this history.
        StateError: the nodes have changed, and the links do not fit.
    """
    if not has_changed_nodes(history):
        links = copied_links(history)
        kept = history if len(links) == len(history.links) else verified_history(history.first, links)
        return backup.with_links(links, kept.current.number)
    backup = with_joined(backup.with_links(tuple(history.links.values())), history)
    charter = backup.read_charter()
    links = short_links(history, {charter.wallet_id, *backup.read_others()})
    if (size := sum(len(encode(link)) for link in links)) > MAX_RESHARED_BYTES:
        raise StateError(
            f"the links of wallet {charter.name} take {size:,} bytes, and a backup holds {MAX_RESHARED_BYTES:,}; "
            "keep your last backup, and move the coins to a new cluster",
            code="backup-too-large",
        )
    return backup.with_links(links, history.current.number, sharing_in(history, charter), backup.joined)


def with_joined(backup: Backup, history: History) -> Backup:
    """Return a backup that knows the nodes which joined in this verified history."""
    joined = tuple(node for key, node in history.nodes.items() if history.first.node(key) is None)
    return backup.with_links(backup.links, backup.epoch, backup.sharing, joined)


def sharing_in(history: History, first: Charter) -> Sharing:
    """Return the share epoch of the wallet with this first charter."""
    chain, charter = chain_of(history, first), current_charter(history, first)
    names = tuple(history.nodes[member.identity].name for member in charter.members)
    if chain is None:
        return Sharing(1, charter.t, names, final=True)
    target = history.current.targets.get(chain.origin.key_id)
    is_final = chain.current is chain.final and (target is None or chain.has_reached(target))
    return Sharing(chain.current.holders.number, charter.t, names, is_final)


def history_of(backup: Backup) -> History:
    """Verify a backup's links, and return the epochs that they lead to. Raise BackupError if one is invalid."""
    try:
        history = verified_history(backup.read_roster(), backup.links)
    except RosterError as error:
        raise BackupError(f"the backup was altered: {error}") from None
    if backup.links and history.current.number != backup.epoch:
        raise BackupError(f"the backup was altered: its links do not lead to version {backup.epoch}")
    if backup.sharing and backup.sharing != sharing_in(history, with_joined(backup, history).read_charter()):
        raise BackupError("the backup was altered: its links do not lead to the shares that it names")
    return history


def open_backup(data: bytes, history: History | None = None) -> tuple[Backup, Wallet]:
    """Read a backup file or its QR texts, verify its links and wallet, and return the wallet in its newest epoch.

    If `history` is given, it takes the place of the backup's own links. Raise BackupError if the backup is invalid.
    """
    decoded = decode_backup(data)
    if history is None:
        history = history_of(decoded.backup)
        backup = with_joined(decoded.backup, history)
    else:
        backup = with_history(decoded.backup, history)
    return backup, wallet_in(history, decoded.validated(backup))


def wallet_in(history: History, wallet: Wallet) -> Wallet:
    """Return a wallet with the members and threshold of the share epoch that counts in `history`."""
    origin = origin_of(wallet) if history.shares else None
    chain = None if origin is None else history.shares.get(origin.key_id)
    return with_holders(
        wallet, None if chain is None or chain.current.parent is None else chain.current.holders
    )


def wallets_ever(history: History, wallet: Wallet) -> tuple[Wallet, ...]:
    """Return a wallet in each share epoch of `history`, rivals included, beginning with its first."""
    origin = origin_of(wallet) if history.shares else None
    chain = None if origin is None else history.shares.get(origin.key_id)
    later = () if chain is None else (epoch.holders for epoch in chain.epochs.values() if epoch.parent)
    return tuple(with_holders(wallet, holders) for holders in (None, *later))


def newest_roster(backup: Backup) -> Roster:
    """Return the roster of a backup's wallet in the backup's epoch. Raises like `history_of`."""
    history = history_of(backup)
    return effective_roster(history, [with_joined(backup, history).read_charter()], NO_ID)


def joint_history(histories: Sequence[History]) -> History:
    """Return the epochs of several files together. Raise ConfigError unless they belong to one cluster."""
    if len(histories) == 1:
        return histories[0]
    first = histories[0].first
    if any(history.first != first for history in histories):
        raise ConfigError("these files belong to different clusters", code="different-rosters")
    try:
        return verified_history(first, (link for history in histories for link in history.all_links()))
    except RosterError as error:
        raise ConfigError(f"these files do not fit together ({error})", code="different-rosters") from None


def roster_records(history: History, at_ms: int) -> list[Record]:
    """Return the records that start a device's log in the current epoch."""
    links = (LinkRecord(at_ms, link) for link in history.all_links())
    return [note(entry) for entry in (RosterRecord(at_ms, encode(history.first)), *links)]


def removed_error(name: str) -> ConfigError:
    """Return the error for an attempt to recover a member that has been removed."""
    return ConfigError(
        f"{name} was removed or replaced, and a removed key never counts again; join with a new seed phrase",
        code="member-removed",
    )
