"""Finds the tiers of a policy that can have approved a signature, for rules N4 and N6.

No record names the deciding tier, and conditions on the time, the chain or the requester depend on facts that no log
has. So a tier is ruled out by what the signed request decides: its own conditions, an earlier tier that surely matches,
a deny rule, or a limit on the amount or the fee. It is also ruled out by an approval or a grant that the log lacks.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass

from cluster.features.audit.budgets.budget_model import layers
from cluster.features.audit.replies import Replies
from cluster.protocol.payees.known_wallets import KnownWallets
from cluster.protocol.records.journal import SignedRecord
from cluster.protocol.requests.subject import Subject
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.wallet import Wallet
from policy.judging import amounts
from policy.judging.facts import Facts, WalletFacts
from policy.judging.rescuing import is_rescue, rescue_way
from policy.judging.when.conditions import said_of
from policy.profile.profile import Clause, Profile, Tier
from policy.profile.proof_rule import proof_tiers
from policy.profile.values import Destinations
from taproot import Network

Way = list[tuple[Profile, list[Tier]]]
"""Each policy file that must approve a spend, with those of its tiers that can have done so."""

_MEASURES = ("sent", "total", "each", "fee", "fee_rate", "fee_share", "inputs", "outputs", "recipients")
_OF_THE_SPEND = frozenset(
    {f"{measure}_{side}" for measure in _MEASURES for side in ("up_to", "above")}
    | {"pays_only", "pays_any", "script_types", "carries_data", "round_trip", "consolidation"}
    | {"coins_only", "coins_any", "recovery", "by_leaf", "leaf_timed"}
)
"""The conditions that read nothing but the spend."""

_MAXIMUMS = (
    amounts.amount_sent,
    amounts.amount_total,
    amounts.amount_output,
    amounts.fee_max,
    amounts.fee_rate_max,
    amounts.fee_share,
)


def ways_to_approve(
    profile: Profile,
    subject: Subject,
    record: SignedRecord,
    replies: Replies,
    wallets: Mapping[bytes, Wallet],
) -> Iterator[Way]:
    """Yield each way in which a policy can have approved a signature: by its tiers, or by a rule beside them."""
    spend, by_owner = subject.spend, subject.spend_id in replies.by_owner
    if subject.proof is not None:
        actions = [tier.then for tier in proof_tiers(profile)]
        asks = filter(None, (action.ask for action in actions))
        is_refused = any(action.refuse for action in actions)
        if not is_refused and all(replies.meet(ask, subject.spend_id, by_owner=by_owner) for ask in asks):
            yield []
        return
    is_refund = spend.is_refund and not spend.outputs_to_others and by_owner
    if is_refund or is_channel_wallet(subject.wallet.charter):  # whose spends follow the rules of channels
        yield []
    rescue = rescue_way(profile) if is_rescue(profile, spend) else None
    for rules in filter(None, (profile, rescue)):
        files = [_File(layer, _facts(subject, wallets)) for layer in layers(rules)]
        way = [
            (file.profile, [tier for tier in file.tiers() if _is_approved(tier, subject, record, replies)])
            for file in files
            if file.profile.tiers or file.profile.base is None
        ]
        if all(tiers for _, tiers in way) and not any(file.refuses() for file in files):
            yield way


def _is_approved(tier: Tier, subject: Subject, record: SignedRecord, replies: Replies) -> bool:
    action, has_grant = tier.then, bool(record.grant)
    if action.refuse or action.freeze or (action.grant and not has_grant):
        return False
    by_owner = subject.spend_id in replies.by_owner or (has_grant and not action.grant)
    return action.ask is None or replies.meet(action.ask, subject.spend_id, by_owner=by_owner)


def _facts(subject: Subject, wallets: Mapping[bytes, Wallet]) -> Facts:
    charter, wallet = subject.wallet.charter, subject.wallet
    return Facts(
        subject.spend,
        subject.spend_id,
        WalletFacts(
            known=True,
            name=charter.name,
            network=Network(charter.network),
            n=charter.n,
            t=subject.route.approvals,
            gap_limit=wallet.public.gap_limit,
        ),
        # Without a roster, a wallet's address is undecidable: the node may not have counted that wallet as ours.
        wallet_has=KnownWallets(wallets, None).has,
    )


@dataclass(frozen=True, slots=True)
class _File:
    """What one policy file says of a spend, as far as the signed request decides it."""

    profile: Profile
    facts: Facts

    def refuses(self) -> bool:
        """Return True if the spend surely meets a deny rule, or exceeds a limit on its amount or fee."""
        return any(any(True for _ in check(self.profile, self.facts)) for check in _MAXIMUMS) or any(
            self._matches(rule.clauses, rule.unless) for rule in self.profile.deny
        )

    def tiers(self) -> Iterator[Tier]:
        """Yield the tiers that can have decided, and whose `limits` the spend can have met."""
        for tier in self.profile.tiers:
            matches = self._matches(tier.clauses, tier.unless)
            if matches is not False and self._all(tier.limits) is not False:
                yield tier
            if matches:
                return

    def _matches(self, clauses: Iterable[Clause], unless: tuple[Clause, ...]) -> bool | None:
        holds, is_exempt = self._all(clauses), self._all(unless) if unless else False
        if holds is False or is_exempt:
            return False
        return None if is_exempt is None else holds

    def _all(self, clauses: Iterable[Clause]) -> bool | None:
        results = set(map(self._holds, clauses))
        if False in results:
            return False
        return None if None in results else True

    def _holds(self, clause: Clause) -> bool | None:
        lacks_payees = isinstance(clause.value, Destinations) and clause.value.missing
        if clause.key not in _OF_THE_SPEND or lacks_payees:
            return None
        return said_of(clause, self.profile, self.facts).holds
