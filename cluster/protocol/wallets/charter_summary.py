"""Describes a charter for the user: its participants, its spend paths and their timelocks."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from datetime import UTC, datetime
from types import MappingProxyType

from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.channel_wallet import channel_spec
from cluster.protocol.wallets.charter import Charter, LeafPlan
from cluster.protocol.wallets.leaf_locks import WARNING_DAYS, ChainPosition, day, opening
from taproot import AFTER_IS_TIME, OLDER_IS_TIME

_YEARS = range(2_020, 2_200)
_BLOCKS_PER_DAY = 144

NONE_KNOWN: Mapping[bytes, int] = MappingProxyType({})
"""The default for `thresholds`: no other wallet's threshold is known."""


def participant_names(charter: Charter, roster: Roster) -> tuple[str, ...]:
    """Return the participants' names in index order: the member nodes, then the key holders that are not nodes."""
    nodes = (roster.name_of(member.identity) for member in charter.members)
    return (*nodes, *(outsider.name for outsider in charter.outsiders))


def charter_lines(
    charter: Charter, roster: Roster, position: ChainPosition, thresholds: Mapping[bytes, int] = NONE_KNOWN
) -> tuple[str, ...]:
    """Return lines that tell an owner who can spend from a wallet: external keys, key-path signers and leaves.

    `thresholds` gives, by wallet id, the threshold of each other wallet whose key a recovery leaf may use.
    """
    names = participant_names(charter, roster)
    lines = [
        f"{outsider.name} is no node: {outsider.key}{'' if outsider.cosigns else ' (only in leaves)'}"
        for outsider in charter.outsiders
    ]
    if (spec := channel_spec(charter)) is not None:
        from cluster.protocol.wallets.channel_shape import channel_lines

        lines += channel_lines(charter, spec, roster)
    if charter.is_tree:
        lines.append(f"signs by the key path: {', '.join(names[i] for i in charter.favourite)}")
    return (*lines, *(line for line, _ in leaf_lines(charter, names, position, thresholds)))


def leaf_lines(
    charter: Charter, names: tuple[str, ...], position: ChainPosition, thresholds: Mapping[bytes, int]
) -> Iterator[tuple[str, bool]]:
    """Yield each leaf's line, and whether it has a warning."""
    for leaf in charter.leaves:
        warning = leaf_warning(charter, leaf, position, thresholds)
        yield leaf_line(leaf, names, position) + (f" (WARNING: {warning})" if warning else ""), bool(warning)


def leaf_warning(
    charter: Charter, leaf: LeafPlan, position: ChainPosition, thresholds: Mapping[bytes, int]
) -> str:
    """Return the warnings about a recovery leaf's threshold and timelock, or ""."""
    return "; ".join(
        filter(None, (_threshold_warning(charter, leaf, thresholds), _lock_warning(leaf, position)))
    )


def _lock_warning(leaf: LeafPlan, position: ChainPosition) -> str:
    if not leaf.after:
        return ""
    opens = opening(leaf, position)
    if opens.is_open:
        return "that has passed, so this leaf is open"
    if leaf.after in _YEARS:  # only a test network is still below such a height
        return f"{leaf.after} is a block height, not a year; write a date as after({leaf.after}-01-31)"
    if leaf.after <= position.highest and leaf.after < AFTER_IS_TIME:
        return "this device cannot rule out that this block has been mined; check the chain's height"
    return f"that is at most {WARNING_DAYS} days away" if position.is_near(opens.opens_time) else ""


def _threshold_warning(charter: Charter, leaf: LeafPlan, thresholds: Mapping[bytes, int]) -> str:
    """Return a warning if a recovery leaf lets fewer signers spend than the wallet's threshold, or else "".

    A timelock makes a lower threshold acceptable, so there is no warning. The exception is a leaf that uses
    another FROST wallet's key, because the charter does not show the owner that wallet's threshold.
    """
    if leaf.kind == "frost":
        needed = thresholds.get(leaf.wallet, charter.t)
        return f"{needed} sign there, and elsewhere {charter.t} must" if needed < charter.t else ""
    if leaf.older or leaf.after or leaf.needed >= charter.t:
        return ""
    return f"elsewhere {charter.t} must sign"


def leaf_warnings(
    charter: Charter, position: ChainPosition, thresholds: Mapping[bytes, int]
) -> dict[str, str]:
    """Return the warnings for a wallet's recovery leaves, by leaf name."""
    warnings = {leaf.name: leaf_warning(charter, leaf, position, thresholds) for leaf in charter.leaves}
    return {name: text for name, text in warnings.items() if text}


def leaf_line(leaf: LeafPlan, names: tuple[str, ...], position: ChainPosition) -> str:
    """Describe in one line who can spend by a recovery leaf, and when."""
    match leaf.kind:
        case "frost":
            who = f"the quorum of wallet {leaf.wallet.hex()[:16]}"
        case "pk":
            who = f"{names[leaf.keys[0]]} alone"
        case _:
            several = ", ".join(names[i] for i in leaf.keys)
            who = f"{leaf.needed} of {several}" if leaf.needed < len(leaf.keys) else f"{several} together"
    return f"leaf {leaf.name}: {who} can spend {lock_words(leaf.older, leaf.after, position)}"


def lock_words(older: int, after: int, position: ChainPosition) -> str:
    """Describe a relative (`older`) or absolute (`after`) timelock in plain English."""
    if older & OLDER_IS_TIME:
        return f"coins that are {(older & 0xFFFF) * 512 / 86_400:.1f} days old"
    if older:
        return f"coins that are {older} blocks old (about {older / _BLOCKS_PER_DAY:.0f} days)"
    if after >= AFTER_IS_TIME:
        return f"from {datetime.fromtimestamp(after, UTC):%Y-%m-%d %H:%M} UTC on"
    return f"from block {after} on (about {day(position.time_of(after))})" if after else "at any time"
