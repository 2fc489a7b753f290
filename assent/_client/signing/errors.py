"""Explain why a request was not signed."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace

from assent._client.signing.forbidden import (
    forbidden_error,
    forbidden_outputs,
    is_about_the_sender,
    misnamed_error,
)
from assent._client.signing.remedies import REMEDIES, busy_advice, remedy_for
from assent._client.signing.verdicts import Verdicts, short_request_id
from cluster.devices.client_views import SigningView
from cluster.errors import ClusterError, Misbehaviour, NoQuorum, PeerError, Refused, Waiting
from cluster.process.device_connection import now
from cluster.protocol.messages.kinds import Decision
from cluster.protocol.messages.spending.closing import WITHDRAWN
from cluster.protocol.messages.spending.payee_facts import NAME_LISTED
from cluster.protocol.messages.states import StatusState
from cluster.protocol.requests.possible_quorums import MOST_SEARCHED
from policy.profile.wording import place
from taproot import SpendOutput

__all__ = ["RESUME", "SENDER_REFUSED", "blocking_refusal", "outcome_error"]

RESUME = "run the same command again to resume"


SENDER_REFUSED = "sender_refused"
"""The fact of a refusal whose only cause is that the client's key is suspended or removed."""


def outcome_error(
    view: SigningView, verdicts: Verdicts, silence: str, *, heard: bool, resume: str = RESUME
) -> ClusterError:
    """Return the exception that tells the user why a signing request was not signed.

    Args:
        silence: the error text to use if neither the coordinator nor any node answered.
        heard: True if the coordinator answered.
        resume: what to do about a request that is still open, or "".
    """
    if (error := _ended_error(view, verdicts)) is not None:
        if view.state in (StatusState.REFUSED, StatusState.REJECTED):
            error.facts["codes"] = _counted_codes(view)
        return error
    if misbehaved := verdicts.reached("misbehaved"):
        return Misbehaviour(
            f"{', '.join(misbehaved)} misbehaved by sending an invalid partial signature, and the other nodes are "
            "too few to sign",
            code="invalid-partial-signature",
        )
    if not heard and not view.nodes:
        return PeerError(silence, code="coordinator-unreachable")
    return _open_error(view, verdicts, resume)


def _open_error(view: SigningView, verdicts: Verdicts, resume: str) -> ClusterError:
    """Return the error for a request that is still open: whom it waits for, or why it has no quorum."""
    asking = [*verdicts.names(Decision.ASK), *verdicts.named(Decision.WAIT)]
    advice = [
        *verdicts.approval_advice(view),
        *verdicts.remedies(),
        *view.other_releases,
        *filter(None, [resume]),
    ]
    if (still := verdicts.still_needed(view)) is not None and still.is_blocked:
        refusing = ", ".join(verdicts.named(Decision.REFUSE))
        lead = f"request {short_request_id(view)} is refused by {refusing}"
        return NoQuorum("; ".join([lead, still.text, *advice]))
    if (awaited := verdicts.signers_awaited()) is not None:
        return Waiting("; ".join([awaited.describe(), *advice]), code="awaiting-approval")
    if asking and verdicts.willing() >= verdicts.needed(view):
        reasons = [count.describe() for count in verdicts.approvals_missing(view)]
        reasons += (
            [f"waiting for {', '.join(delaying)}"] if (delaying := verdicts.named(Decision.WAIT)) else []
        )
        return Waiting("; ".join([*reasons, *advice]), code="awaiting-approval")
    groups = (
        ("refused by ", verdicts.named(Decision.REFUSE)),
        ("waiting for ", asking),
        ("cannot reach ", verdicts.reached("unreachable", "version-mismatch")),
        ("", verdicts.wrong_clocks()),
    )
    causes = "; ".join(lead + ", ".join(nodes) for lead, nodes in groups if nodes) or "no signature in time"
    if view.is_put_off:
        causes = busy_advice(is_rescue=view.subject.claims_rescue)
    return NoQuorum("; ".join([f"no quorum for request {short_request_id(view)}: {causes}", *advice]))


def blocking_refusal(view: SigningView, verdicts: Verdicts) -> Refused | None:
    """Return the error for an open request if unexpired verdicts show that every quorum needs a refuser."""
    if (
        not verdicts.names(Decision.REFUSE) or len(view.subject.route.nodes) > MOST_SEARCHED
    ):  # only a full search proves it
        return None
    now_ms = now().wall_ms
    current = {key: it for key, it in view.nodes.items() if it.verdict and it.verdict.expires_at_ms >= now_ms}
    still = verdicts.still_needed(replace(view, nodes=current))
    if still is None or not still.is_blocked:
        return None
    refusal = _refusal(view, verdicts)
    refusal.facts["codes"] = _counted_codes(view)
    return refusal


def _counted_codes(view: SigningView) -> dict[str, int]:
    """Return how many nodes refused with each code, or else the codes of the coordinator's rejection."""
    if view.state == StatusState.REJECTED:
        return dict.fromkeys(view.codes, 1)
    refusals = (node.verdict.codes for node in view.nodes.values() if node.verdict and node.refuses)
    return dict(Counter(code for codes in refusals for code in dict.fromkeys(codes)))


def _ended_error(view: SigningView, verdicts: Verdicts) -> ClusterError | None:
    codes = ", ".join(view.codes) or "no code"
    match view.state:
        case StatusState.CLOSED | StatusState.REJECTED if WITHDRAWN in view.codes:
            return Refused("the request was withdrawn by another command", code="request-withdrawn")
        case StatusState.REFUSED if not view.is_over(now().wall_ms):
            return Refused(
                "the coordinator reports that the nodes refused; it shows too few of their signed refusals to confirm "
                "that, which is normal after a restart",
                code="refusal-unproven",
            )
        case StatusState.REFUSED:
            return _refusal(view, verdicts)
        case StatusState.REJECTED:
            known = (remedy_for(REMEDIES[code], ["a node"]) for code in view.codes if code in REMEDIES)
            remedies = "".join(f"; {remedy}" for remedy in known)
            return Refused(
                f"the coordinator rejected the request ({codes}){remedies}", code="request-rejected"
            )
        case StatusState.EXPIRED:
            return NoQuorum(
                "the request expired before enough nodes approved; run the command again",
                code="request-expired",
            )
        case StatusState.CLOSED:
            return NoQuorum(
                f"the request was closed without a signature ({codes}); run the command again",
                code="request-closed",
            )
        case _:
            return None


def _refusal(view: SigningView, verdicts: Verdicts) -> Refused:
    refusing = ", ".join(verdicts.named(Decision.REFUSE)) or "too many nodes"
    if people := [name for name, approves in view.votes.replies().items() if not approves]:
        refusing += f", as {' and '.join(people)} rejected it"
    if outputs := forbidden_outputs(view):
        if NAME_LISTED in _counted_codes(view):
            return misnamed_error(refusing, outputs)
        return forbidden_error(refusing, outputs, _policy_advice(view, outputs))
    text = f"refused by {refusing}{_policy_advice(view, view.subject.spend.outputs_to_others)}"
    refusal = Refused(text, code="refused-by-nodes")
    if is_about_the_sender(view):
        refusal.facts[SENDER_REFUSED] = True
    return refusal


def _policy_advice(view: SigningView, outputs: Sequence[SpendOutput]) -> str:
    """Return advice for a refusal by policy: the commands that show the reason and that allow a new payee."""
    refusals = [node.verdict for node in view.nodes.values() if node.verdict is not None and node.refuses]
    codes = {code for verdict in refusals for code in verdict.codes if code.startswith("policy-")}
    if not codes:
        return ""
    if codes == {"policy-intent"}:
        return "; the policies demand a signed intent"
    if codes == {"policy-wait-expired"}:
        return "; the policies let this payment wait no longer, whatever its own expiry, so start it again"
    explain = (
        f"; for the reason, run `assent explain {short_request_id(view)}` on a node that refused "
        "(on a phone, open the payment)"
    )
    payees = [place(output) for output in outputs if output.address]
    if "policy-destination" not in codes or not payees:
        return explain
    payee = payees[0] if len(payees) == 1 else "ADDRESS"
    return f"{explain}; its owner can allow the payee with `assent policy allow {payee} --name WHO` on a computer"
