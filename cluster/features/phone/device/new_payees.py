"""A payee that the phone's owner proposes to all nodes."""

from __future__ import annotations

from cluster.admin.control.payee_requests import ProposePayee
from cluster.admin.facts import called
from cluster.errors import UsageError
from cluster.features.phone.device.approver.person import PhonePerson
from cluster.features.phone.device.node import PhoneNode
from cluster.protocol.inputs.destinations import read_policy_payee
from cluster.protocol.inputs.forms import at_field, without_marks
from cluster.protocol.inputs.proposed_payees import check_name
from taproot.lightning.invoices import payee_text

__all__ = ["payee_proposal"]


def payee_proposal(running: PhoneNode | PhonePerson, wallet_name: str, to: str, name: str) -> ProposePayee:
    """Return the request that proposes what the owner typed. Raise UsageError for the field that is wrong."""
    wallet = called(wallet_name, running.wallets)
    name = " ".join(without_marks(name).split())
    with at_field("name"):
        try:
            check_name(name)
        except ValueError as error:
            raise UsageError(str(error), code="invalid-payee") from None
    with at_field("to"):
        script = read_policy_payee(without_marks(to).strip(), wallet.public.network, "the payee").script
    has_own_policy = isinstance(running, PhoneNode) and wallet.wallet_id in running.judge.profiles.kept
    return ProposePayee(
        str(payee_text(script, wallet.public.network)), name, wallet_name if has_own_policy else ""
    )
