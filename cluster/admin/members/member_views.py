"""Builds the view of a cluster's members from a roster store, so that every kind of device shows the same."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from msgspec.structs import replace

from cluster.admin.control.end_replies import ChangeEnd
from cluster.admin.control.member_replies import MemberChange, MemberDelay, MemberShown, MembersShown
from cluster.admin.control.resharing_replies import ResharingShown
from cluster.protocol.machine.member_sync import MemberSync
from cluster.protocol.members.finality import acknowledged_loser
from cluster.protocol.members.limit import LIMIT
from cluster.protocol.members.minor_changes import is_minor
from cluster.protocol.members.quorum import majority, quorum_with
from cluster.protocol.members.roster_store import Change, RosterStore
from cluster.protocol.members.statements import (
    NO_EDITS,
    TOLERANCE_MS,
    Answer,
    Countdown,
    Edits,
    Member,
    Timing,
)
from cluster.protocol.roster.roster import NodeEntry

if TYPE_CHECKING:
    from cluster.signer.node.members.dealing import Duty
    from cluster.signer.node.members.members import Standing
    from cluster.signer.node.members.share_book import ShareBook

__all__ = ["AtNode", "members_shown"]

_ANSWERS = {Answer.NONE: "", Answer.YES: "approved", Answer.NO: "refused"}


@dataclass(frozen=True, slots=True)
class AtNode:
    """What only a node knows. `standings` has the changes that concern it by id, or is None if it is not running."""

    suspended: Collection[bytes]
    standings: Mapping[bytes, Standing] | None = None
    wall_ms: int = 0
    counts_delays: bool = True
    duties: tuple[Duty, ...] = ()
    book: ShareBook | None = None
    countdowns: Mapping[bytes, Countdown] = field(default_factory=dict)
    air_gapped: Collection[bytes] = ()


def members_shown(
    roster_store: RosterStore, sync: MemberSync | None = None, node: AtNode | None = None, *, wall_ms: int = 0
) -> MembersShown:
    """Return the members and open changes on a roster store. `sync` adds what the device's connections have shown.

    Each change's end is given only with the present time, `wall_ms`.
    """
    history, roster = roster_store.history, roster_store.roster
    suspended = () if node is None else node.suspended
    ever: dict[bytes, Member | NodeEntry] = dict(history.nodes)
    ever |= {key: member for epoch in history.epochs.values() for key, member in epoch.members.items()}
    present: dict[bytes, Member | NodeEntry] = {**history.current.nodes.present, **history.current.members}
    coordinators = [entry.identity for entry in roster.coordinators]
    unable = () if sync is None else sync.gate.refused
    older = {} if sync is None else sync.mismatches()
    is_reached = sync is not None and any(map(sync.has_greeted, coordinators))
    resharings = _resharings(roster_store, node, older)
    return MembersShown(
        me=roster.name_of(roster_store.me),
        epoch=history.current.number,
        epoch_id=history.current.id.hex(),
        final=history.final is history.current,
        quorum=_quorum(roster_store),
        removed=roster_store.me in history.removed,
        members=tuple(
            _member(m, roster_store, suspended) for key, m in present.items() if key not in history.removed
        ),
        former=tuple(
            _member(m, roster_store, suspended) for key, m in ever.items() if key in history.removed
        ),
        suspended=None if node is None else _names(roster_store, roster.acting(suspended)),
        unacknowledged=_names(roster_store, history.unacknowledged()),
        changes=tuple(_change(change, roster_store, node, wall_ms) for change in _listed(roster_store, node)),
        older_nodes=_names(roster_store, filter(roster.node, older)),
        older_coordinators=_names(roster_store, (key for key in coordinators if key in unable)),
        can_change=is_reached or not any(key in unable for key in coordinators),
        delivered=sync is not None and (sync.is_carried or any(map(sync.is_level, coordinators))),
        resharings=resharings,
        limit=LIMIT if resharings else "",
        other_releases=tuple(older.values()),
        bound_to_rival=_names(
            roster_store, (key for key in history.nodes if acknowledged_loser(history, key))
        ),
        split=history.split is not None,
    )


def _resharings(
    roster_store: RosterStore, node: AtNode | None, older: Collection[bytes]
) -> tuple[ResharingShown, ...]:
    if not roster_store.history.shares and not roster_store.dealings.attempts:
        return ()
    from cluster.admin.members.resharing_views import (  # imported late: few keys are reshared
        OwnPart,
        resharings_shown,
    )

    own = OwnPart() if node is None else OwnPart(node.duties, node.book, node.suspended)
    return resharings_shown(roster_store, own, older)


def _names(roster_store: RosterStore, keys: Iterable[bytes]) -> tuple[str, ...]:
    return tuple(sorted(map(roster_store.roster.name_of, keys)))


def _names_in(change: Change, roster_store: RosterStore, keys: Iterable[bytes]) -> tuple[str, ...]:
    """Like `_names`, but mark as old a party whose name has passed to a successor, or does so by this change."""
    edits, roster = change.body.edits, roster_store.roster
    nodes = (*roster_store.history.current.nodes.present.values(), *(new.entry for new in edits.nodes))
    members = (*roster_store.history.current.members.values(), *edits.added)
    owners = {node.name: node.identity for node in nodes} | {m.name: m.identity for m in members}
    named = ((roster.name_of(key), key) for key in keys)
    return tuple(sorted(name if owners.get(name, key) == key else f"{name} (old)" for name, key in named))


def _quorum(roster_store: RosterStore, edits: Edits = NO_EDITS) -> int:
    current = roster_store.history.current
    lower = (quorum_with(charter, current, edits) for charter in roster_store.current_charters())
    return min([majority(current.roster), *filter(None, lower)])


def _member(
    member: Member | NodeEntry, roster_store: RosterStore, suspended: Collection[bytes]
) -> MemberShown:
    from cluster.protocol.members.device_members import parts_of  # imported late: `balance` lists no members

    key, has_left = member.identity, member.identity in roster_store.history.removed
    standing = roster_store.roster.standing
    counts = {c.name: standing(key, c.wallet_id).may_act for c in roster_store.charters.values()}
    if isinstance(member, NodeEntry):
        held = tuple(c.name for c in roster_store.current_charters() if c.participant(key) is not None)
        counts = {name: counted for name, counted in counts.items() if name in held or not has_left}
        shown = MemberShown(
            member.name, "node", key.hex(), (member.role,), holds=held, left=_left(roster_store, key)
        )
    else:
        shown = MemberShown(member.name, member.kind, key.hex(), member.roles, member.person, member.endpoint)
        if member.receives_for:
            shown = replace(shown, receives_for=member.receives_for[0])
            counts = {name: counted for name, counted in counts.items() if name == shown.receives_for}
    return replace(
        shown,
        suspended=key in suspended,
        parts=tuple(part.hex() for part in parts_of(roster_store, key)),
        not_counted_in=tuple(name for name, counted in counts.items() if not counted and not has_left),
        kept_in=tuple(name for name, counted in counts.items() if counted and has_left),
    )


def _left(roster_store: RosterStore, node: bytes) -> str:
    departure = roster_store.history.current.nodes.departed.get(node)
    return "" if departure is None else departure.exit.name.lower()


def _listed(roster_store: RosterStore, node: AtNode | None) -> Iterator[Change]:
    for change in roster_store.open.values():
        resumed = change.body.edits.resumed
        if node is None or not resumed or any(key in node.suspended for key in resumed):
            yield change


def _change(change: Change, roster_store: RosterStore, node: AtNode | None, wall_ms: int) -> MemberChange:
    from cluster.admin.members.node_changes import (
        node_change,  # imported late: most clusters have no change to show
    )
    from cluster.protocol.members.describing import lines

    edits, votes = change.body.edits, roster_store.votes(change.id)
    standing = None if node is None or node.standings is None else node.standings.get(change.id)
    answers = {author: vote.body.answer for author, vote in votes.items() if roster_store.may_vote(author)}
    if standing is not None:
        answers[roster_store.me] = standing.answer
    signed = roster_store.history.signers(change.id) | {
        key for key, vote in votes.items() if vote.body.endorsement
    }
    approved = signed | {author for author, answer in answers.items() if answer is Answer.YES}
    suspended = () if node is None else node.suspended
    approved -= {
        key for key in suspended if roster_store.roster.person(key)
    }  # a node's signature still counts
    answer = Answer.YES if roster_store.me in signed else answers.get(roster_store.me, Answer.NONE)
    is_due = standing is not None and not standing.wait_ms and not standing.is_signed
    asks_again = is_due and node is not None and not node.counts_delays and answer is Answer.YES
    void = "" if standing is None else standing.void
    delay = (
        None
        if standing is None or node is None
        else _delay(standing, node.countdowns.get(change.id), node.wall_ms)
    )
    return MemberChange(
        id=change.id.hex(),
        proposer=roster_store.roster.name_of(change.author),
        own=change.author == roster_store.me,
        lines=tuple(lines(edits, roster_store)),
        adds=(*(new.entry.name for new in edits.nodes), *(member.name for member in edits.added)),
        removes=_names(roster_store, edits.removed),
        resumes=_names(roster_store, edits.resumed),
        spares=_names(roster_store, edits.spares),
        approved=_names_in(change, roster_store, approved),
        refused=_names_in(
            change, roster_store, (author for author, said in answers.items() if said is Answer.NO)
        ),
        signed=_names(roster_store, filter(roster_store.roster.node, signed)),
        no_receipt=_names_in(
            change, roster_store, set(roster_store.voting_nodes()) - answers.keys() - signed
        ),
        in_force=roster_store.linked(change.id) is not None,
        waits_for=tuple(_waits(change, roster_store, approved, signed, suspended, delay, asks_again)),
        answer=_ANSWERS[answer],
        needs_answer=_is_asked(change, roster_store) and not void and (answer is Answer.NONE or asks_again),
        void=void,
        delay=delay,
        nodes=node_change(roster_store, edits),
        end=_end(change, roster_store, node, wall_ms) if wall_ms else None,
        may_be_spares=_may_be_spares(change, roster_store, {*answers, *signed})
        if _can_be_long(change, roster_store, delay)
        else (),
    )


def _can_be_long(change: Change, roster_store: RosterStore, own: MemberDelay | None) -> bool:
    """Return True if a node's silence lengthens the delay at some node."""
    delays: list[Countdown | MemberDelay] = [
        *(said.body for said in roster_store.countdowns(change.id).values()),
        *filter(None, [own]),
    ]
    if not delays:
        return not is_minor(change.body.edits, roster_store, ())
    return any(delay.long_ms > delay.short_ms for delay in delays)


def _may_be_spares(change: Change, roster_store: RosterStore, heard: Collection[bytes]) -> tuple[str, ...]:
    from cluster.admin.members.member_ends import is_needed  # imported late, like `node_change`

    edits = change.body.edits
    known = {*heard, *edits.spares, *edits.removed, roster_store.me}
    away = [key for key in roster_store.voting_nodes() if key not in known]
    if not away or roster_store.linked(change.id) or is_needed(roster_store, edits, (*edits.spares, *away)):
        return ()
    return _names(roster_store, away)


def _end(change: Change, roster_store: RosterStore, node: AtNode | None, wall_ms: int) -> ChangeEnd | None:
    from cluster.admin.members.member_ends import Seen, change_end  # imported late, like `node_change`

    own = None if node is None else node.countdowns.get(change.id)
    off = (roster_store.me,) if own is None else ()
    air_gapped = () if node is None else node.air_gapped
    return change_end(
        change, roster_store, Seen(wall_ms, own, off, air_gapped, () if node is None else node.suspended)
    )


def _is_asked(change: Change, roster_store: RosterStore) -> bool:
    """Return False for a change that only waits for new shares, unless this device is one of its dealers."""
    if (
        change.body.edits.wallets
        and roster_store.linked(change.id)
        and not roster_store.short_wallets(change)
    ):
        attempts = roster_store.dealings.attempts.values()
        return any(
            change.id in attempt.changes and roster_store.me in attempt.dealers for attempt in attempts
        )
    return roster_store.may_vote(roster_store.me)


def _delay(standing: Standing, own: Countdown | None, wall_ms: int) -> MemberDelay:
    delay, wait_ms = standing.delay, 0 if standing.is_signed else standing.wait_ms
    is_foreseen = own is not None and own.timing is not Timing.ASKS and own.delay_ms > standing.age_ms
    if wait_ms and own is not None and is_foreseen and abs(own.delay_ms - delay.ms) > TOLERANCE_MS:
        wait_ms = own.delay_ms - standing.age_ms  # a reason will come or go by itself
    return MemberDelay(
        delay.short_ms, delay.long_ms, delay.reasons, standing.age_ms, wait_ms, wall_ms + wait_ms
    )


def _waits(
    change: Change,
    roster_store: RosterStore,
    approved: Collection[bytes],
    signed: Collection[bytes],
    suspended: Collection[bytes],
    delay: MemberDelay | None,
    asks_again: bool,
) -> Iterator[str]:
    gone = {*change.body.edits.lost, *change.body.edits.stolen} - set(approved)
    nodes = [key for key in roster_store.voting_nodes() if key not in gone]
    silent = [key for key in nodes if key not in approved]
    lacking = _quorum(roster_store, change.body.edits) - (len(nodes) - len(silent))
    unsigned = [key for key in nodes if key in approved and key not in signed and key != roster_store.me]
    if change.body.edits.resumed:
        if delay is None or roster_store.me in silent:
            yield "the approval and the delay of each node at which the party is suspended"
    elif roster_store.linked(change.id):
        for wallet, count in roster_store.short_wallets(change).items():
            yield f"the signatures of {count} more of the nodes, before it applies to wallet {wallet}"
        yield from _dealing_waits(change, roster_store)
    else:
        if lacking > 0:
            trusted = [key for key in silent if key not in suspended]
            owners = ", ".join(
                _names_in(change, roster_store, trusted if len(trusted) >= lacking else silent)
            )
            yield f"the approval of {lacking} more of these nodes' owners: {owners}"
        if unsigned:
            yield f"the end of the delay at {', '.join(_names_in(change, roster_store, unsigned))}"
    if asks_again:
        yield "your second approval, now that the delay has passed"


def _dealing_waits(change: Change, roster_store: RosterStore) -> Iterator[str]:
    """Name the dealings that keep a change open. That of a wallet which it does not name opens it again."""
    named = {wallet.origin.key_id for wallet in change.body.edits.wallets}
    is_attempted = any(change.id in attempt.changes for attempt in roster_store.dealings.attempts.values())
    undealt = list(roster_store.undealt_wallets(change.id))
    others = [origin.name for origin in undealt if origin.key_id not in named]
    if is_attempted and (len(others) < len(undealt) or not others):
        yield "the new shares to be dealt and received"
    for name in others:
        yield (
            f"the new shares that a later change gives wallet {name}; this change is already in force, and is "
            "listed because that wallet's dealers must have signed it too"
        )
