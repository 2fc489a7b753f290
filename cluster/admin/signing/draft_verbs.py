"""The read-only requests with which a front end asks its node about a draft. Only they load this module."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any

from msgspec import Struct

from cluster.admin.control.draft_needs import DraftWeighed, WeighDraft
from cluster.admin.control.request_fields import Flag, Hex, Id, Json, Text
from cluster.admin.control.requests import Request, by_verb
from cluster.admin.facts import called
from cluster.admin.signing.answered import Answered
from cluster.admin.signing.draft_facts import (
    blocked_scripts,
    facts_once_approved,
    known_payees,
    needs_of,
    payees_of_draft,
)
from cluster.admin.signing.forbidden_outputs import forbidden_output
from cluster.admin.signing.precedent_lines import refusals_of_draft
from cluster.errors import Refused, UsageError
from cluster.protocol.machine.step import Now
from cluster.protocol.requests.service.draft_checks import (
    check_bump,
    check_cancel,
    check_conflict,
    read_draft,
)
from cluster.protocol.requests.subject import Subject
from cluster.signer.judge.judgement import NO_REPLIES, Judge
from cluster.signer.judge.policy_judge import PolicyJudge
from cluster.signer.node.node import Node
from policy.profile.profile import Profile
from taproot import Spend, address_to_script

__all__ = ["CheckCancel", "FindPsbt", "GetPayee", "answer_request"]


class PayeeKnown(Struct, frozen=True):
    """The addresses in the node's policy, as `known_payees` lists them.

    Of the request's `addresses`, the policy has those in `allowed` on a list, and refuses those in `blocked`.
    """

    listed: list[dict[str, Any]]
    allowed: tuple[str, ...] = ()
    blocked: tuple[str, ...] = ()


class RequestIds(Struct, frozen=True):
    """The ids of signing requests."""

    ids: list[str]


class CancelChecked(Struct, frozen=True):
    """A cancellation conflicts with its payment."""


class CheckCancel(Request[CancelChecked], frozen=True, tag="check-cancel"):
    """Check by the node's own records that a PSBT cancels the transaction `txid`. With `is_resent` it may pay too."""

    wallet: Text
    psbt: Hex
    client: Id
    txid: Text
    is_resent: Flag = False


class GetPayee(Request[PayeeKnown], frozen=True, tag="payee"):
    """List the payees of the policy, and look up `addresses`, which spaces separate."""

    wallet: Text
    addresses: Text = ""


class FindPsbt(Request[RequestIds], frozen=True, tag="find-psbt"):
    """Find the live requests for the PSBT with this id."""

    psbt_id: Id


_VERBS = by_verb(WeighDraft, CheckCancel, GetPayee, FindPsbt)


def answer_request(
    node: Node, judge: Judge, json: Json, now: Now, answered: Callable[[], Answered]
) -> Struct:
    """Parse and answer one of the requests above."""
    request = _VERBS[str(json["do"])].from_json(json)
    if isinstance(request, FindPsbt):
        live = node.signing.tickets.live()
        return RequestIds([ticket.request_id.hex() for ticket in live if ticket.psbt_id == request.psbt_id])
    assert isinstance(request, WeighDraft | CheckCancel | GetPayee)
    assert isinstance(judge, PolicyJudge)  # every running node has one
    wallet = called(request.wallet, node.keygen.wallets.values())
    profile = judge.profiles.profile_for(wallet.wallet_id)
    if isinstance(request, GetPayee):
        return PayeeKnown(known_payees((), profile), *_sorted_by(profile, request.addresses.split()))
    subject = read_draft(wallet, request.psbt, request.client)
    if isinstance(request, CheckCancel):
        check = check_conflict if request.is_resent else check_cancel
        check(subject.spend, request.txid, partial(answered().sharing_coins, wallet))
        return CancelChecked()
    spend, earlier_fee_sats = subject.spend, 0
    if request.bumps:
        earlier = _signed_spend(answered(), subject, request.bumps)
        check_bump(spend, earlier, everything=request.everything)
        earlier_fee_sats = earlier.fee_sats
    try:
        payees = payees_of_draft(node, replace(subject, names=request.names), request.contacts)
    except ValueError:
        raise UsageError("contacts must be addresses of this network", code="invalid-field") from None
    return DraftWeighed(
        needs_of(node, judge, subject, now),
        payees,
        "policy-frozen" in judge.judge(subject, NO_REPLIES, now).codes,
        _duplicate_signed_s(answered(), subject),
        earlier_fee_sats,
        None if profile is None else forbidden_output(profile, facts_once_approved(judge, subject, now)),
        refusals=refusals_of_draft(node, judge, subject, now),
    )


def _sorted_by(profile: Profile | None, addresses: list[str]) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the addresses that the policy has on a list without blocking them, and those that it blocks."""
    if profile is None:
        return (), ()
    try:
        scripts = {to: address_to_script(to, profile.network) for to in addresses}
    except ValueError:
        raise UsageError("addresses must be addresses of this network", code="invalid-field") from None
    blocked = blocked_scripts(profile)
    allowed = profile.listed_scripts - blocked
    return tuple(to for to in scripts if scripts[to] in allowed), tuple(
        to for to in scripts if scripts[to] in blocked
    )


def _signed_spend(answered: Answered, bump: Subject, txid: str) -> Spend:
    parents = {coin.outpoint.txid for coin in bump.spend.inputs}
    for _, spend in answered.signed_spends(bump.wallet, parents):
        if spend.txid_hex == txid:
            return spend
    raise Refused(
        "this node has not seen that transaction signed, so it cannot check a replacement; "
        "raise the fee on the first device",
        code="bump-unverified",
    )


def _duplicate_signed_s(answered: Answered, subject: Subject) -> int:
    """Return when the same payment was signed from other coins, so that both could confirm, or 0."""
    coins = {coin.outpoint for coin in subject.spend.inputs}
    paid = {(output.script_pubkey, output.amount_sats) for output in subject.spend.outputs_to_others}
    for asked, spend in answered.signed_spends(subject.wallet, [script for script, _ in paid]):
        is_same = any((output.script_pubkey, output.amount_sats) in paid for output in spend.outputs)
        if is_same and coins.isdisjoint(coin.outpoint for coin in spend.inputs):
            return asked.at_ms // 1000
    return 0
