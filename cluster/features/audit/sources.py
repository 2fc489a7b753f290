"""Works out which cluster the given databases are from, whose each is, and which signed messages they hold."""

from __future__ import annotations

from msgspec.structs import replace

from cluster.features.audit.record_logs import ChainFile, RecordLog
from cluster.features.audit.recoveries import SIGNATURES
from cluster.protocol.members.copies import verified_history
from cluster.protocol.members.history import History
from cluster.protocol.messages.changes.members import Link
from cluster.protocol.messages.codec import BadMessage, decode, header_of, open_inner
from cluster.protocol.messages.kinds import SignedMessage
from cluster.protocol.records.journal import (
    CharterRecord,
    ComplaintRecord,
    KeygenStarted,
    RequestRecord,
    RosterRecord,
)
from cluster.protocol.records.log import Body
from cluster.protocol.records.signer.clocks import BootRecord
from cluster.protocol.records.signer.heads import PeerDoubted, PeerHeads, QuarantineRecord
from cluster.protocol.roster.roster import Roster, RosterError


class Unreadable(ValueError):
    """The given files cannot be audited together. The error text names the file and says what to do."""


def first_roster(bodies: list[tuple[str, Body]]) -> Roster:
    """Return the first roster that the databases store, or raise Unreadable unless there is exactly one.

    Only signed links change it. Accepting a second one would let a forger choose the cluster's members.
    """
    rosters: dict[bytes, tuple[str, Roster]] = {}
    for file, body in bodies:
        if isinstance(body, RosterRecord) and body.roster not in rosters:
            try:
                rosters[body.roster] = (file, decode(body.roster, Roster))
            except ValueError as error:
                raise Unreadable(f"{file}: the stored roster is invalid ({error})") from None
    if not rosters:
        raise Unreadable("these databases contain no roster; pass the database of a node or coordinator")
    file, first = next(iter(rosters.values()))
    for other_file, roster in rosters.values():
        if roster.cluster_id != first.cluster_id:
            raise Unreadable(f"{file} and {other_file} belong to two clusters; audit one at a time")
        if roster != first:
            text = "contain different rosters for the same cluster, so at least one is false"
            raise Unreadable(f"{file} and {other_file} {text}; leave out the database with the false one")
    return first


def linked_history(first: Roster, links: list[Link]) -> tuple[History, dict[Link, str]]:
    """Return the epochs that the valid links lead to, forks included, and the fault of each invalid link."""
    history, faults = verified_history(first), dict[Link, str]()
    for has_acks in (False, True):  # acknowledgements come last, since a final epoch would hide its forks
        for link in dict.fromkeys(links):
            try:
                news = history.verified(link if has_acks else replace(link, acknowledgements=()))
            except RosterError as error:
                faults.setdefault(link, str(error))
                continue
            if news is not None:
                history.add(news)
    return history, faults


def evidence_in(body: Body) -> tuple[SignedMessage, ...]:
    """Return the signed messages that a record contains."""
    match body:
        case ComplaintRecord(evidence=evidence):
            return evidence
        case KeygenStarted(consents=consents):
            return consents
        case PeerHeads(heads=heads):
            return tuple(one.letter for one in heads)
        case PeerDoubted(newer=newer, older=older):
            return newer, older
        case QuarantineRecord(letter=message) if message is not None:
            return (message,)
        case RequestRecord(request=request) | CharterRecord(request=request):
            return (request,)
        case _:
            return ()


def note_boot(signed: SignedMessage, boots: dict[bytes, set[bytes]]) -> None:
    """Note in `boots` which machine used this message's boot id (random id of a process), if validly signed."""
    try:
        header = header_of(signed.letter)
        if header.boot_id not in boots:
            open_inner(signed, header.kind)
            boots[header.boot_id] = {header.sender}
    except BadMessage:
        pass


def owner_of(source: ChainFile, bodies: list[Body], boots: dict[bytes, set[bytes]], roster: Roster) -> bytes:
    """Work out which machine a database belongs to, from public.json or signed messages. Return its identity key."""
    shown = {
        identity
        for body in bodies
        if isinstance(body, BootRecord)
        for identity in boots.get(body.boot_id, ())
        if roster.standing(identity).may_act
    }
    stated = source.identity if roster.standing(source.identity).may_act else b""
    if stated and (not shown or stated in shown):
        return stated
    if len(shown) == 1 and not stated:
        return shown.pop()
    hint = "keep its public.json beside it, or add a transcript from its machine"
    if shown:
        names = " and ".join(sorted(roster.name_of(identity) for identity in shown))
        raise Unreadable(f"{source.file}: {names} sent messages with this database's boot ids; {hint}")
    raise Unreadable(f"{source.file}: cannot determine whose database this is; {hint}")


def check_attributed(logs: list[RecordLog], boots: dict[bytes, set[bytes]]) -> None:
    """Raise Unreadable for a node's second database if only a public.json, which anyone can copy, says whose it is."""
    shown = [log for log in logs if any(log.identity in boots.get(boot_id, ()) for boot_id in log.boots)]
    for log in (log for log in logs if log.role == "node" and log not in shown):
        own = [other for other in shown if other.identity == log.identity]
        # Peers may not yet have stored a head of a node that was just recovered.
        is_unused = log.restored_at is not None and not any(
            isinstance(it.body, SIGNATURES) for it in log.entries
        )
        if own and not is_unused and not any(log.begins(other) for other in own):
            raise Unreadable(
                f"{log.file}: no signed message shows that this is a database of {log.name}, as {own[0].file} is; "
                "leave it out, or add the databases of the nodes that it ran with"
            )
