"""Tells the owner, before the trip, what an air-gapped signer will make of the cooldown of its looser policy.

This is for display only. The signer computes the age itself, from the same signed reports.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import ClassVar, Literal

from msgspec import Struct

from assent._client.airgap.relay import Relay
from assent.events import Event, Level
from cluster.admin.control.pending import ChangeShown
from cluster.admin.end_words import end_date
from cluster.errors import ClusterError
from cluster.features.airgap.protocol.bundles import read_reserved
from cluster.protocol.board.statements import parse
from cluster.protocol.messages.changes.board import SignedStatement, StatementKind
from cluster.protocol.messages.codec import BadMessage, header_of
from cluster.protocol.messages.kinds import (
    Header,
)
from cluster.protocol.messages.spending.offline import Bundle, ChangeSeen
from cluster.protocol.messages.states import ChangeState
from cluster.protocol.roster.roster import Roster
from cluster.signer.peers.ages import witnessed_age
from policy.profile.wording import elapsed, remaining

__all__ = ["CancellationCarried", "Cooldown", "CooldownAnnounced", "carried_cooldowns", "policy_news"]


class CooldownAnnounced(Event, frozen=True):
    """An imported answer has announced a looser policy of `signer`, which the nodes `others` must hear of."""

    level: ClassVar[Level] = Level.WARNING
    signer: str
    others: tuple[str, ...]

    def describe(self) -> str:
        """Return what the owner must do so that the cooldown runs everywhere."""
        now = f"Open the app now, or start the node, on: {', '.join(self.others)}. " if self.others else ""
        return (
            f"A looser policy of {self.signer} waits, and each device counts its cooldown from when it first hears "
            f"of it.\n{now}Before the next trip, `assent offline export` says whether the cooldown is over."
        )


class CancellationCarried(Event, frozen=True):
    """An imported answer cancels a looser policy of `node`. It `is_late` if that is known to be in force."""

    level: ClassVar[Level] = Level.WARNING
    node: str
    is_late: bool

    def describe(self) -> str:
        """Return whether the cancellation can still count."""
        if self.is_late:
            return f"TOO LATE to cancel: the looser policy of {self.node} is in force; set the earlier one again there"
        return f"passed on your cancellation to {self.node}; `assent pending` lists its looser policy until that ends"


class Cooldown(Struct, frozen=True):
    """How a bundle shows a change of the signer's own policy.

    Attributes:
        state: `unknown` if this device has no node that knows the cooldown.
        counted_ms: how long each reporting node has known the change, by its name.
        left_ms: what remains of the cooldown at the bundle's date, which is until `until_ms`.
        needs: the consents that its policy demands, and that this device's node has not seen.
    """

    id: str
    state: Literal["over", "running", "cancelled", "unknown"]
    counted_ms: dict[str, int]
    left_ms: int = 0
    until_ms: int | None = None
    needs: tuple[str, ...] = ()

    def lines(self, signer: str, *, has_payment: bool) -> Iterator[str]:
        """Yield whether the trip can activate the policy, and on whose count."""
        name = f"the looser policy {self.id[:16]} of {signer}"
        counts = ", ".join(f"{node} has counted {elapsed(ms)}" for node, ms in self.counted_ms.items())
        if self.state == "cancelled":
            yield f"this bundle brings a cancellation of {name}, which ends it"
        elif self.state == "unknown":
            yield f"{name} waits ({counts}); an export on a node says whether its cooldown is over"
        elif self.state == "running":
            yield f"the cooldown of {name} is NOT over: {counts}"
            yield (
                f"this bundle cannot activate it; export again in {remaining(self.left_ms)}, "
                f"after {end_date(self.until_ms or 0)}"
            )
        else:
            yield f"the cooldown of {name} is over: {counts}"
            if has_payment:
                yield f"only a bundle without a payment activates it: assent offline export --to {signer}"
        if self.needs:
            yield f"before you go, make sure that it has the consent of {' and '.join(self.needs)}"


def policy_news(signer: bytes, answered: Sequence[SignedStatement], relay: Relay) -> Iterator[Event]:
    """Yield what the owner must know about the changes that a signer's delivered answer proposes or cancels."""
    subjects = defaultdict[StatementKind, set[bytes]](set)
    for signed in answered:
        with suppress(BadMessage):
            if (statement := parse(signed)[0]).author == signer:
                subjects[statement.kind].add(statement.subject)
    for change_id in sorted(subjects[StatementKind.CANCELLATION]):
        known: Sequence[ChangeShown] = ()
        with suppress(ClusterError):  # an answer that completes a link restarts the node
            known = relay.changes(change_id.hex()) if relay.changes else ()
        for change in known:
            node = change.node or relay.roster.name_of(
                relay.roster_store.me
            )  # its own ended changes name none
            yield CancellationCarried(node, change.state == ChangeState.IN_FORCE)
    if subjects[StatementKind.POLICY_PROPOSAL] - subjects[StatementKind.POLICY_END]:
        others = (node for node in relay.roster.nodes if node.identity not in {signer, relay.roster_store.me})
        yield CooldownAnnounced(relay.roster.name_of(signer), tuple(node.name for node in others))


def carried_cooldowns(header: Header, bundle: Bundle, relay: Relay) -> tuple[Cooldown, ...]:
    """Return the signer's own changes as a bundle reports them. Raises BadMessage if a report is invalid."""
    roster, reports = relay.roster, dict[str, dict[bytes, ChangeSeen]]()
    for signed in bundle.reserved:
        if not roster.standing(header_of(signed.letter).sender).is_gone:
            node, report = read_reserved(signed, roster, header.addressee, header.request_id)
            for seen in report.changes:
                reports.setdefault(seen.change_id.hex(), {})[node] = seen
    if not reports or relay.changes is None:
        return tuple(Cooldown(key, "unknown", _counts(seen, roster)) for key, seen in reports.items())
    changes = (change for key in reports for change in relay.changes(key) if change.cooldown_ms is not None)
    return tuple(_cooldown(change, reports[change.id], relay, bundle.made_at_ms) for change in changes)


def _counts(reports: Mapping[bytes, ChangeSeen], roster: Roster) -> dict[str, int]:
    return dict(sorted((roster.name_of(node), seen.known_ms) for node, seen in reports.items()))


def _cooldown(change: ChangeShown, reports: Mapping[bytes, ChangeSeen], relay: Relay, at_ms: int) -> Cooldown:
    if change.cancelled_by:
        return Cooldown(change.id, "cancelled", {})
    counts = _counts(reports, relay.roster)
    age = witnessed_age({node: seen.known_ms for node, seen in reports.items()}, relay.wallets())
    left_ms = max(0, (change.cooldown_ms or 0) - (age.ms if age else 0))
    needs = tuple(change.missing_consents or ())
    return Cooldown(change.id, "running" if left_ms else "over", counts, left_ms, at_ms + left_ms, needs)
