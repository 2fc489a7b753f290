"""Keeps from a coordinator of release 10 or 11 what it cannot read, and from the log what older members cannot."""

from __future__ import annotations

from collections.abc import Callable, Collection

from msgspec.structs import replace

from cluster.channels.orders import NOT_READY, Log, Order, Reply
from cluster.channels.reports import Report
from lightning.group import Group
from lightning.log.returning import is_new_to_release_11
from lightning.log.state import PAYMENT_RULES, RECOVERY_RULES
from lightning.log.steps import Back, Entry, Handover, Upgrade
from lightning.values import Refusal
from lightning.views import ClaimKind

TOO_OLD = "channel-coordinator-too-old"

_CLAIMS = (ClaimKind.ANCHOR, ClaimKind.DELAYED, ClaimKind.TO_REMOTE, ClaimKind.JUSTICE)


def readable_report(report: Report) -> Report:
    """Return a report without anything about payments and their HTLCs."""
    facts = tuple(stated for stated in report.facts if stated[0].htlc is None)
    claims = tuple(claim for claim in report.claims if claim.kind in _CLAIMS)
    return replace(report, facts=facts, claims=claims, preimages=(), unsettled=(), channels_covered=None)


def obey_release_11(obey: Callable[[Order], Reply], order: Order) -> Reply:
    """Carry out an order, but raise Refusal instead of returning a log with a restored or new member."""
    reply = obey(order)
    if isinstance(reply, Log):
        steps = reply.pending.steps if reply.pending else ()
        if is_new_to_release_11(reply.state) or any(step == Upgrade(RECOVERY_RULES) for step in steps):
            raise Refusal(
                TOO_OLD, "a member of this wallet was restored or replaced; update this coordinator"
            )
    return reply


def obey_readably(obey: Callable[[Order], Reply], order: Order) -> Reply:
    """Carry out an order, but raise Refusal instead of returning a log that has payments."""
    reply = obey(order)
    if isinstance(reply, Log):
        steps = reply.pending.steps if reply.pending else ()
        if reply.state.rules >= PAYMENT_RULES or any(isinstance(step, Upgrade) for step in steps):
            raise Refusal(TOO_OLD, "this wallet makes payments through channels; update this coordinator")
    return reply


def check_upgrade(group: Group, entry: Entry, maybe_older: Callable[[], Collection[bytes]]) -> None:
    """Raise Refusal if the new rules could leave fewer than t honest members that follow the log.

    Otherwise a hostile member could help to cut off one of release 11, and then refuse exits and justice. Members
    deal new shares only after a check of their own, so `members` needs none.
    """
    if Upgrade(RECOVERY_RULES) not in entry.steps or any(isinstance(step, Handover) for step in entry.steps):
        return
    returning = {group.members[step.verdict.member] for step in entry.steps if isinstance(step, Back)}
    if group.n - len(set(maybe_older()) - returning) < group.t + group.f:
        raise Refusal(NOT_READY, "other members may have an older release of Assent; upgrade and start them")
