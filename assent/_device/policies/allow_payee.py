"""Allow payments to a new payee by adding it to a running node's policy.

Loosening a policy can need the consent of other nodes' owners. So this module also consents to other nodes'
policy changes, if all they do is add the same payee.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import ClassVar

from msgspec import Struct

from assent._device.policies.policies import PolicyCompared, policy_for
from assent.events import Event, Level, Progress
from assent.node import Node, Signer
from cluster.admin.control.pending import ChangeShown, PayeeProposed
from cluster.admin.control.replies import ChangeTexts
from cluster.admin.facts import no_policy
from cluster.errors import UsageError, one_line
from cluster.io.settings.files import READERS, SettingsError, profile_of_text, profile_of_texts
from cluster.io.settings.payees import has_payee, payee_lists, with_payee
from cluster.protocol.board.payee_words import REASONS
from cluster.protocol.inputs.destinations import read_policy_payee, unspaced_address
from cluster.protocol.inputs.proposed_payees import DESCRIPTOR_ADDRESSES, is_descriptor, list_item
from cluster.signer.judge.profiles import Texts
from policy.comparing.diff import Direction, compare
from policy.profile.named_wallets import SPELLING, WALLET, NamedWallet
from taproot import Network, offer_of
from taproot.lightning.invoices import payee_text
from taproot.uri import is_link

__all__ = [
    "AllowPlan",
    "AwaitingConsents",
    "Consented",
    "Payee",
    "PayeeAllowed",
    "ReplacesPendingChange",
    "allow_payee",
    "own_changes",
    "parse_payee",
    "plan_allow",
    "with_wallet_id",
]

POLL_S = 2.0

LINGER_S = 6.0
"""Seconds to keep polling once this node's change has all consents, since a peer may still need this owner's."""


class ReplacesPendingChange(Event, frozen=True):
    """Event: another change to this node's policy was pending, and is being merged with the new payee.

    The waiting period before the change takes effect starts again.
    """

    level: ClassVar[Level] = Level.WARNING

    def describe(self) -> str:
        """Return a warning that a pending policy change is replaced, so its waiting period starts again."""
        return "another change is pending here; a combined change replaces it, and the wait starts again"


class Consented(Event, frozen=True):
    """This owner consented to another node's change that adds the same payee."""

    level: ClassVar[Level] = Level.APPROVAL
    node: str

    def describe(self) -> str:
        """Return a message that names the node whose policy change this owner consented to."""
        return f"consented: {self.node} is adding the same payee"


class AwaitingConsents(Event, frozen=True):
    """This node's policy change still needs the consent of the owners or approvers named in `missing`."""

    missing: tuple[str, ...]
    payee: str
    change_id: str

    def describe(self) -> str:
        """Return who must consent, and the command that they run."""
        return (
            f"waiting for {', '.join(self.missing)}; they run: assent approve {self.change_id[:16]}; "
            f"a node's owner who wants the payee too runs: assent policy allow {self.payee}"
        )


@dataclass(frozen=True, slots=True)
class Payee:
    """A payee that the user wants a node's policy to allow.

    Attributes:
        typed: the address, Lightning node key or descriptor, as the user typed it.
        text: the same payee in the syntax of a profile.
        list_name: the profile's payee list to add it to, or "" to choose automatically.
        note: the payee's name, which becomes a comment in the profile.
        address: the same payee as a proposal to all nodes names it.
    """

    typed: str
    text: str
    list_name: str
    note: str
    scripts: frozenset[bytes]
    address: str

    @property
    def shown(self) -> list[str]:
        """The lines to show before the owner confirms."""
        check = "Verify it with the payee over a different channel than the one it arrived by."
        return [
            f"{self.note or 'the payee'}: {self.text}",
            *([] if self.text.startswith(WALLET) else [check]),
        ]

    def added_to(self, texts: Texts) -> dict[str, Texts]:
        """Return the possible ways to add this payee to the profile `texts`, as a map from list name to new
        profile.

        Only payee lists that would then allow a new payment are included. If `list_name` is set, only that list
        is tried.
        """
        old, by_list = profile_of_texts(texts.text, texts.base), dict[str, Texts]()
        for is_base, text in enumerate((texts.text, texts.base)):
            for name in payee_lists(text) if text else ():
                if self.list_name not in {"", name}:
                    continue
                new = with_payee(text, name, self.text, self.note)
                changed = Texts(texts.text, new) if is_base else Texts(new, texts.base)
                direction = compare(
                    old, profile_of_text(changed.text, "the policy with this payee", changed.base)
                ).direction
                if direction in {Direction.LOOSER, Direction.BOTH}:
                    by_list[name] = changed
        return by_list

    def is_listed_in(self, texts: Texts) -> bool:
        """Return True if the profile's lists already contain all of the payee's scripts."""
        return self.scripts <= profile_of_texts(texts.text, texts.base).listed_scripts

    def is_only_addition(self, change: ChangeTexts) -> bool:
        """Return True if the only effect of another node's proposed policy change is to add this payee to a
        list.

        If `list_name` is set, it must be that list.
        """
        try:
            candidates = self.added_to(Texts(change.old_text, change.old_base)).values()
        except SettingsError:  # that node's policy has no room for the payee
            return False
        return any(
            profile_of_texts(texts.text, texts.base).digest.hex() == change.digest for texts in candidates
        )


@dataclass(frozen=True, slots=True)
class AllowPlan:
    """A prepared policy change that adds a payee. `texts` is the new profile, or None if the payee is already in it."""

    payee: Payee
    wallet: str
    texts: Texts | None


class PayeeAllowed(Struct, frozen=True, omit_defaults=True):
    """The result of adding a payee to a node's policy.

    Attributes:
        in_force: True if the policy change is already active.
        change: the policy change if it is still pending, and otherwise None.
        agreed: the other nodes that are adding the same payee and received this owner's consent.
        proposal: the proposal to all nodes, if the payee is added that way. `change` is then None.
    """

    payee: str
    in_force: bool
    change: ChangeShown | None
    agreed: list[str]
    proposal: PayeeProposed | None = None


def parse_payee(typed: str, network: str, list_name: str, note: str) -> Payee:
    """Parse an address, a `node:KEY`, an offer, a descriptor or a `wallet:NAME`. Raise UsageError if it is invalid."""
    if typed.startswith(WALLET):
        if (wallet := NamedWallet.read(typed)) is None:
            raise UsageError(f"`{one_line(typed[:100])}` is not a wallet; {SPELLING}", code="invalid-payee")
        return Payee(typed, typed, list_name, one_line(note)[:60], frozenset({wallet.placeholder}), typed)
    try:
        if is_descriptor(typed):
            scripts = READERS.descriptor(typed, 0, DESCRIPTOR_ADDRESSES - 1, Network(network))
            address, text = typed, list_item(typed)
        else:
            scripts = (read_policy_payee(typed, Network(network), "the payee").script,)
            address = str(payee_text(scripts[0], Network(network)))
            text = (
                address
                if is_link(typed) or offer_of(scripts[0])
                else unspaced_address(typed) or typed.strip()
            )
    except ValueError as error:
        advice = "; for a wallet of this cluster, give `wallet:NAME`" if is_descriptor(typed) else ""
        raise UsageError(
            f"{typed[:100]} is not a valid {network} address or descriptor ({error}){advice}",
            code="invalid-address",
        ) from None
    return Payee(typed, text, list_name, one_line(note)[:60], frozenset(scripts), address)


def with_wallet_id(node: Node, payee: Payee) -> Payee:
    """Return a payee with its id if it is a wallet. Raise UsageError unless the node counts that as ours."""
    if (typed := NamedWallet.read(payee.address)) is None:
        return payee
    ours = node.our_wallets()
    meant = [it for it in ours if typed.name in {"", it.name} and (it.id == typed.id or not typed.has_id)]
    if len(meant) != 1:
        choices = map(str, meant) if meant else (wallet.word for wallet in ours)
        problem = "is ambiguous" if meant else "is not a finished wallet that this node counts as ours"
        raise UsageError(
            f"{typed} {problem}; it can name {', '.join(choices) or 'none'}", code="invalid-payee"
        )
    text = str(meant[0])
    return replace(payee, text=text, address=text, scripts=frozenset({meant[0].placeholder}))


def plan_allow(node: Node, payee: Payee, wallet: str, progress: Progress) -> AllowPlan:
    """Build the profile that would allow `payee` on this node, without applying it.

    If another policy change is pending, the new profile includes it.

    Raises:
        StateError: the node has no policy.
        UsageError: no payee list in the policy is suitable, or several are and `payee` names none.
    """
    policy = policy_for(wallet, node.policies())
    if policy is None:
        raise no_policy()
    texts, pending = Texts(policy.text, policy.base or ""), own_changes(node.changes(), wallet)
    if pending:
        proposed = node.change_texts(pending[0].id)
        texts = Texts(proposed.text, proposed.base)
    list_name, new_texts = _choose_list(payee, texts, wallet)
    if pending and new_texts is not None:
        progress(ReplacesPendingChange())
    return AllowPlan(replace(payee, list_name=list_name), wallet, new_texts)


def allow_payee(
    node: Node, plan: AllowPlan, signer: Signer, timeout_s: float, progress: Progress
) -> PayeeAllowed:
    """Submit the policy change in `plan` to the node, and wait up to `timeout_s` for other owners to consent.

    While waiting, give this owner's consent to any other node that is adding the same payee.
    """
    if plan.texts is not None:
        result = node.set_policy(plan.texts, signer, wallet=plan.wallet)
        progress(PolicyCompared(result.direction, result.changes))
    consented = _exchange_consents(node, plan, signer, timeout_s, progress)
    pending = own_changes(node.changes(), plan.wallet)
    return PayeeAllowed(plan.payee.typed, not pending, pending[0] if pending else None, consented)


def _without_list(payee: Payee, wallet: str) -> str:
    option = f" --wallet {wallet}" if wallet else ""
    change = f"`assent policy set FILE{option}`"
    if not any(map(offer_of, payee.scripts)):
        return f"run this command on the other nodes, or set a policy that has a list with {change}"
    budget = "velocity: {window: 24h, sum: AMOUNT, per: kind}"
    return (
        f"on each member, run `assent grant make --to {payee.text} --sum AMOUNT --for 30d{option}`; "
        f"or for a daily limit run `assent policy show{option} > FILE`, add the first tier "
        f"`- {{name: shop, when: {{pays_only: [{payee.text}], {budget}}}, then: approve}}`, and run {change}"
    )


def _choose_list(payee: Payee, texts: Texts, wallet: str) -> tuple[str, Texts | None]:
    if any(map(offer_of, payee.scripts)) and not profile_of_texts(texts.text, texts.base).channel_rules:
        raise UsageError(REASONS["no-channels"], code="payee-list-allows-nothing")
    lists = {name: text for text in (texts.text, texts.base) if text for name in payee_lists(text)}
    if not lists:
        raise UsageError(
            f"this node's policy has no payee list to add to; {_without_list(payee, wallet)}",
            code="no-payee-list",
        )
    if payee.list_name not in {"", *lists}:
        raise UsageError(
            f"--list: the policy has no list {payee.list_name}; its lists are {', '.join(lists)}",
            code="unknown-payee-list",
        )
    is_listed, options = payee.is_listed_in(texts), payee.added_to(texts)
    names = (
        [name for name, text in lists.items() if has_payee(text, name, payee.text)]
        if is_listed
        else [*options]
    )
    if len(names) != 1 and not payee.list_name:
        raise UsageError(
            f"choose the payee list with --list; candidates: {', '.join(names) or 'none'}",
            code="ambiguous-payee-list",
        )
    name = payee.list_name or names[0]
    if not is_listed and name not in options:
        raise UsageError(
            f"--list: adding a payee to {name} would not allow any new payment; choose another list",
            code="payee-list-allows-nothing",
        )
    return name, None if is_listed else options[name]


def own_changes(changes: Sequence[ChangeShown], wallet: str) -> list[ChangeShown]:
    """Return this node's pending change to the policy of `wallet`, as a list of at most one."""
    return [change for change in changes if change.own and change.wallet == (wallet or None)]


def _exchange_consents(
    node: Node, plan: AllowPlan, signer: Signer, timeout_s: float, progress: Progress
) -> list[str]:
    """Wait up to `timeout_s` for other owners to consent to this node's policy change.

    Meanwhile, consent to other nodes' policy changes that only add the same payee. Return the names of those
    nodes.
    """
    examined: set[str] = set()
    consented: list[str] = []
    started = last_missing = time.monotonic()
    reported = False
    while time.monotonic() - started < timeout_s:
        changes = node.changes()
        for change in changes:
            if change.own or change.id in examined or "consent" not in (change.can or ()):
                continue
            examined.add(change.id)
            if plan.payee.is_only_addition(node.change_texts(change.id)):
                node.consent(change.id, signer)
                consented.append(one_line(change.node))
                progress(Consented(consented[-1]))
        own = own_changes(changes, plan.wallet)
        missing = [name for change in own for name in change.missing_consents or ()]
        if missing:
            last_missing = time.monotonic()
            if not reported:
                progress(AwaitingConsents(tuple(missing), plan.payee.typed, own[0].id))
            reported = True
        elif time.monotonic() - last_missing > LINGER_S:
            break
        time.sleep(POLL_S)
    return consented
