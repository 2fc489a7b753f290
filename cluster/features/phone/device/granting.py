"""Drafts a grant from the terms that the owner entered on this phone.

No message carries a grant, so no other device can propose, alter or repeat one.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping

from msgspec import to_builtins

from cluster.admin.control.replies import GrantLeftHere
from cluster.admin.control.request_fields import text_of
from cluster.admin.control.requests import GiveGrant
from cluster.admin.facts import called, grant_facts, no_policy
from cluster.errors import StateError, UsageError
from cluster.protocol.inputs.dates import until_ms
from cluster.protocol.inputs.destinations import read_policy_payee
from cluster.protocol.inputs.forms import amount_error, at_field, form_sats, without_marks
from cluster.protocol.inputs.policy_payees import grant_total
from cluster.protocol.inputs.sources import names_source
from cluster.signer.judge.grants import MAX_AHEAD_MS, GrantBody, sign_grant
from cluster.signer.node.node import Node
from policy.explaining.grant_demands import grant_demands
from policy.judging.granting import share_of
from policy.judging.grants import Grant, fee_allowance
from taproot import Network

__all__ = ["GrantForm", "signing_roles"]

Json = Mapping[str, object]


class GrantForm:
    """The grant whose terms the owner saw last. Only that one can be confirmed."""

    def __init__(self) -> None:
        self._shown: GrantBody | None = None

    def draft(self, node: Node, form: Json, now_ms: int, nonce: bytes) -> dict[str, object]:
        """Parse the form, and return all terms for review. Raise UsageError, which names the field."""
        wallet = called(text_of(form, "wallet"), node.keygen.wallets.values())
        profile, network = node.judge.profiles.profile_for(wallet.wallet_id), node.roster.network
        if profile is None:
            raise no_policy()
        if (role := text_of(form, "must_sign")) not in {"", *signing_roles(node, form)}:
            raise UsageError("exactly one device must have the role that must sign", code="invalid-field")
        payee, sum_sats = _payee(form, network), _sum_sats(form)
        end_ms, payments = _until_ms(form, now_ms), _payments(form)
        fees_sats = fee_allowance(payee, sum_sats, payments)
        terms = payee, grant_total(sum_sats, fees_sats, "Total amount"), end_ms, payments, role, now_ms
        self._shown, grant = GrantBody(wallet.wallet_id, *terms, nonce), Grant(nonce, *terms)
        share = share_of(grant, profile, node.judge.wallet_facts(wallet))
        if not (share.sum_sats and share.payments):
            self._shown = None
            raise UsageError(
                "this phone's part of the grant rounds down to nothing; choose a device that must sign",
                code="invalid-field",
            )
        here = GrantLeftHere(share.sum_sats, share.payments, share.sum_sats, share.payments)
        others = node.judge.grants.of(wallet.wallet_id)
        return {
            **to_builtins(grant_facts(grant, wallet.charter.name, network, now_ms, here)),
            "fees_sats": fees_sats,
            "demands": [demand.describe() for demand in grant_demands(profile, grant.script, share.sum_sats)],
            "is_additional": any(
                other.script == grant.script and other.until_ms > now_ms for other in others
            ),
        }

    def confirm(self, draft_id: str, sign: Callable[[bytes], bytes]) -> GiveGrant:
        """Sign the draft that was shown, once. The caller must have checked the passkey."""
        if (body := self._shown) is None or body.nonce.hex() != draft_id:
            raise StateError(
                "these terms are no longer open; look under Limits, and enter them again if the grant is missing",
                code="command-not-applicable",
            )
        self._shown = None
        return GiveGrant(*sign_grant(body, sign))


def signing_roles(node: Node, form: Json) -> list[str]:
    """Return the roles that a grant for the form's wallet can require: those of exactly one node."""
    roles = node.keygen.roles_of(called(text_of(form, "wallet"), node.keygen.wallets.values()).wallet_id)
    return [role for role in roles if roles.count(role) == 1]


def _payee(form: Json, network: str) -> bytes:
    text = without_marks(text_of(form, "to")).strip().encode(errors="replace").decode()
    with at_field("to"):
        if names_source(text) or text.startswith("offer:"):  # no phone is a member of a channel wallet
            raise UsageError(
                "this phone takes no part in payments through channels; "
                "make a grant for the payee's offer on the computers that hold them",
                code="invalid-field",
            )
        return read_policy_payee(text, Network(network), "To").script


def _sum_sats(form: Json) -> int:
    if (sats := form_sats(text_of(form, "amount"))) is None:
        raise amount_error("empty")
    return sats


def _until_ms(form: Json, now_ms: int) -> int:
    with at_field("until"):
        end_ms = until_ms(text_of(form, "until"), "Last day")
        if not now_ms < end_ms <= now_ms + MAX_AHEAD_MS:
            raise UsageError("choose a day within the next three years", code="invalid-date")
    return end_ms


def _payments(form: Json) -> int:
    with at_field("payments"):
        if not re.fullmatch("[1-9][0-9]{0,8}", text := text_of(form, "payments")):
            raise UsageError("enter a number of payments, such as 12", code="invalid-field")
    return int(text)
