"""Summarises a wallet's policies as a table of who approves which payments, by asking the policy engine.

The table holds for one payee, an ordinary fee and unused budgets. It leaves out any policy whose verdict depends on
more than the amount and the payee.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace as with_fields
from itertools import pairwise

from msgspec import Struct
from msgspec.structs import replace

from cluster.features.pairing.protocol.set_ups import TREASURER
from policy.exposure.answers import Member, ask
from policy.exposure.bands import thresholds
from policy.exposure.circumstances import Circumstance
from policy.exposure.places import Place, clauses_of
from policy.judging.velocity import node_part
from policy.linting.attempts import wallet_facts
from policy.linting.membership import Membership, Signer
from policy.profile.actions import Ask
from policy.profile.profile import Clause, Profile, Tier
from policy.profile.values import Destinations
from policy.profile.windows import Rolling, Velocity
from policy.quorum import NO_DEMANDS
from taproot.spend import MAX_MONEY_SATS

__all__ = ["Approval", "Row", "Signers", "approval_table"]

_ROWS = 3
"""Payees on a list get rows of their own only while the table is shorter than this."""

_LEAST_SATS = 10_000
"""Smaller limits, such as the dust limit, get no row."""

_SUMMARISED = frozenset(
    {"pays_only", "sent_up_to", "total_up_to", "velocity", "fee_up_to", "fee_rate_up_to", "fee_share_up_to"}
)
_NEW = Place("a new payee", b"\x51\x20" + b"\x4e" * 32)
_LISTED = Place("a listed payee", b"\x51\x20" + b"\x4c" * 32)


class Approval(Struct, frozen=True):
    """What a device needs before it signs. It does so for `budget_sats` or `payments` in `window_ms`; 0 is no limit."""

    is_known: bool = True
    refuses: bool = False
    owner: bool = False
    number: bool = False
    treasurers: int = 0
    budget_sats: int = 0
    window_ms: int = 0
    payments: int = 0


class Signers(Struct, frozen=True):
    """Devices that need the same approval. This phone is always listed alone."""

    names: tuple[str, ...]
    is_me: bool
    approval: Approval


class Row(Struct, frozen=True):
    """Who approves a payment above `above_sats`, and up to `up_to_sats` if that is not None.

    The devices in `required` must sign, until `or_after_ms` has passed if that is not 0. `owners` is the least number
    of devices whose owner must approve meanwhile, or None if that is unknown or too few would sign.
    """

    signers: tuple[Signers, ...]
    required: tuple[str, ...]
    or_after_ms: int
    owners: int | None
    treasurers: int
    is_listed: bool = False
    above_sats: int = 0
    up_to_sats: int | None = None


def approval_table(membership: Membership, me: str, now_ms: int, *, with_lists: bool) -> tuple[Row, ...]:
    """Return the rows for a new payee, smallest amounts first, or none if no policy can be summarised.

    `me` names this phone. `with_lists` adds the rows that differ for a payee who is on every list.
    """
    profiles = {n.name: n.profile for n in membership.nodes if n.profile and _can_summarise(n.profile)}
    if not profiles:
        return ()
    new = _Table(membership, profiles, me, _NEW, now_ms)
    rows = new.rows()
    if with_lists and len(rows) < _ROWS:
        listing = {name: _listing(profile) for name, profile in profiles.items()}
        for row in _Table(membership, listing, me, _LISTED, now_ms).rows():
            if _for_any_amount(row) != new.row(row.up_to_sats or MAX_MONEY_SATS):
                rows.append(replace(row, is_listed=True))
    return tuple(rows)


def _can_summarise(profile: Profile) -> bool:
    if profile.base or profile.deny or profile.intents or profile.velocity:
        return False
    budgets = [clause.value for clause in clauses_of(profile) if isinstance(clause.value, Velocity)]
    return all(map(_is_plain_tier, profile.tiers)) and all(
        isinstance(budget.window, Rolling)
        and not ((budget.count and budget.sum_sats) or budget.per or budget.recipients)
        for budget in budgets
    )


def _is_plain_tier(tier: Tier) -> bool:
    asked, quorum = tier.then.ask or Ask(), tier.quorum or NO_DEMANDS
    return (
        all(clause.key in _SUMMARISED for clause in tier.clauses)
        and all(role == TREASURER for role, _ in asked.people.groups)
        and not (tier.unless or tier.limits or tier.then.grant or tier.then.wait or asked.distinct)
        and not (quorum.need_nodes or quorum.never_only or quorum.policies)
    )


def _listing(profile: Profile) -> Profile:
    """Return a ready policy as it is once the sample payee has been added to its list."""

    def listed(clause: Clause) -> Clause:
        payees = clause.value
        if not isinstance(payees, Destinations) or payees.anyone:
            return clause
        return with_fields(clause, value=with_fields(payees, scripts=payees.scripts | {_LISTED.script}))

    tiers = tuple(with_fields(tier, clauses=tuple(map(listed, tier.clauses))) for tier in profile.tiers)
    return with_fields(profile, tiers=tiers)


def _for_any_amount(row: Row) -> Row:
    return replace(row, above_sats=0, up_to_sats=None)


class _Table:
    """The rows for one payee."""

    def __init__(
        self, membership: Membership, profiles: Mapping[str, Profile], me: str, payee: Place, now_ms: int
    ) -> None:
        self._nodes, self._threshold, self._me = membership.nodes, membership.threshold, me
        self._members = {
            n.name: Member.of(n.role, profiles[n.name]) for n in self._nodes if n.name in profiles
        }
        self._wallet, self._payee, self._now = wallet_facts(membership), payee, Circumstance(now_ms)

    def rows(self) -> list[Row]:
        cuts = {cut for member in self._members.values() for cut in thresholds(member.profile, self._wallet)}
        edges = [0, *sorted(cut for cut in cuts if _LEAST_SATS <= cut < MAX_MONEY_SATS), MAX_MONEY_SATS]
        rows: list[Row] = []
        for above_sats, up_to_sats in pairwise(edges):
            row = self.row(up_to_sats)
            is_same = bool(rows) and _for_any_amount(rows[-1]) == row
            start = rows.pop().above_sats if is_same else above_sats
            end = up_to_sats if up_to_sats < MAX_MONEY_SATS else None
            rows.append(replace(row, above_sats=start, up_to_sats=end))
        return rows

    def row(self, sats: int) -> Row:
        tiers = {node.name: self._approving_tier(node, sats) for node in self._nodes}
        approvals = {name: self._approval(name, tier) for name, tier in tiers.items()}
        demanding = [(tier.quorum.roles, tier.or_after_ms) for tier in tiers.values() if tier and tier.quorum]
        required = tuple(n.name for n in self._nodes if any(n.role in roles for roles, _ in demanding))
        delays = [delay_ms or 0 for _, delay_ms in demanding]
        quorum = self._easiest_quorum(approvals, required)
        return Row(
            tuple(self._grouped(approvals)),
            required,
            max(delays) if delays and all(delays) else 0,
            sum(approval.owner for approval in quorum) if quorum else None,
            max((approval.treasurers for approval in quorum), default=0),
        )

    def _approving_tier(self, node: Signer, sats: int) -> Tier | None:
        member = self._members.get(node.name)
        if member is None:
            return None
        approving = ask(member, self._payee, sats, self._now, self._wallet).tiers
        return next((tier for tier in member.profile.tiers if tier.name in approving), None)

    def _approval(self, name: str, tier: Tier | None) -> Approval:
        if name not in self._members:
            return Approval(is_known=False)
        if tier is None:
            return Approval(refuses=True)
        asked, is_me = tier.then.ask, name == self._me  # a phone asks its owner about every payment
        approval = Approval(owner=is_me)
        if asked is not None:
            treasurers = sum(count for _, count in asked.people.groups)
            approval = Approval(owner=asked.owner or is_me, number=asked.match, treasurers=treasurers)
        budget = next((clause.value for clause in tier.clauses if isinstance(clause.value, Velocity)), None)
        if (is_me and asked is None) or budget is None or not (budget.sum_sats or budget.count):
            return approval
        assert isinstance(budget.window, Rolling)  # see `_can_summarise`
        profile = self._members[name].profile
        sats, count = (
            node_part(limit or 0, profile, self._wallet) for limit in (budget.sum_sats, budget.count)
        )
        return replace(approval, budget_sats=sats, payments=count, window_ms=budget.window.length_ms)

    def _easiest_quorum(self, approvals: Mapping[str, Approval], required: tuple[str, ...]) -> list[Approval]:
        """Return the approvals of the signers who need the fewest people, or none if there are no such signers."""
        willing = {name: approval for name, approval in approvals.items() if not approval.refuses}
        if len(self._members) < len(self._nodes) or len(willing) < self._threshold:
            return []
        if any(name not in willing for name in required):
            return []
        names = sorted(willing, key=lambda n: (n not in required, willing[n].owner, willing[n].treasurers))
        return [willing[name] for name in names[: max(self._threshold, len(required))]]

    def _grouped(self, approvals: Mapping[str, Approval]) -> Iterator[Signers]:
        if self._me in approvals:
            yield Signers((self._me,), True, approvals[self._me])
        others = {name: approval for name, approval in approvals.items() if name != self._me}
        for approval in dict.fromkeys(others.values()):
            yield Signers(tuple(name for name in others if others[name] == approval), False, approval)
