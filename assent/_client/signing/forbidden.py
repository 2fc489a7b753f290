"""Reads from the nodes' verdicts which payees of a refused batch their policies forbid."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence

from assent._client.session import ClientSession
from assent._client.signing.forecasts import dry_run
from assent._client.signing.remedies import REMEDIES
from cluster.admin.signing.refused_outputs import payee_tags, refused_alone
from cluster.devices.client_views import SigningView
from cluster.errors import Refused, one_line
from cluster.protocol.messages.kinds import Decision, DryRunReply, Verdict
from cluster.protocol.messages.spending.payee_facts import NAME_LISTED
from cluster.protocol.requests.bad_request import VOID_REQUESTS
from cluster.protocol.requests.subject import Subject
from policy.judging.tags import DENY, OWNER_NO, PERSON_NO, TIER, UNLESS, WAIT_CANCELLED
from policy.profile.wording import place, sats
from taproot import SpendOutput

__all__ = [
    "check_not_forbidden",
    "forbidden_error",
    "forbidden_outputs",
    "forbidden_scripts",
    "is_about_the_sender",
    "misnamed_error",
    "name_row",
]

_FACT = "forbidden_scripts"
_SATS_FACT = "forbidden_sats"

_MAX_NAMED = 3

_AMOUNT_TAGS = ("policy-amount", "policy-tier-sent", "policy-tier-total")

_ANY_CAUSE = frozenset({DENY, TIER, UNLESS})
"""The tags of rules that may be about a payee, or about something that all rows share."""

_REJECTIONS = frozenset({OWNER_NO, PERSON_NO, WAIT_CANCELLED})


def forbidden_error(refusing: str, outputs: Sequence[SpendOutput], advice: str) -> Refused:
    """Return the error for a payment that the nodes `refusing` refused for the payees of these outputs."""
    named = ", ".join(place(output) for output in outputs[:_MAX_NAMED])
    more = f" and {len(outputs) - _MAX_NAMED} more" if len(outputs) > _MAX_NAMED else ""
    text = f"refused by {refusing}: {named}{more} may not be paid at any amount{advice}"
    return _naming(text, outputs)


def misnamed_error(refusing: str, outputs: Sequence[SpendOutput]) -> Refused:
    """Return the error for outputs that have a listed payee's name on another address."""
    named = ", ".join(place(output) for output in outputs[:_MAX_NAMED])
    return _naming(f"refused by {refusing} for {named}: {REMEDIES[NAME_LISTED]}", outputs)


def _naming(text: str, outputs: Sequence[SpendOutput]) -> Refused:
    error = Refused(text, code="refused-by-nodes")
    error.facts[_FACT] = [output.script_pubkey.hex() for output in outputs]
    error.facts[_SATS_FACT] = [output.amount_sats for output in outputs]
    return error


def name_row(error: Refused, places: Mapping[tuple[bytes, int], str]) -> bool:
    """Start an error's text with the places of the forbidden outputs that it names. Return False if it has none."""
    scripts, amounts = forbidden_scripts(error), error.facts.get(_SATS_FACT)
    outputs = zip(scripts[:_MAX_NAMED], amounts if isinstance(amounts, list) else (), strict=False)
    if where := " and ".join(filter(None, map(places.get, outputs))):
        error.args = (one_line(f"{where}: {error}; nobody was paid, so correct it or leave it out"),)
    return bool(where)


def forbidden_scripts(error: Refused) -> list[bytes]:
    """Return the scripts of the outputs that an error names as forbidden, or nothing for another error."""
    scripts = error.facts.get(_FACT)
    return [bytes.fromhex(script) for script in scripts] if isinstance(scripts, list) else []


def forbidden_outputs(view: SigningView) -> list[SpendOutput]:
    """Return the outputs that so many nodes name that the others are no quorum.

    Return none if somebody has rejected the request, since that was about all of its payees.
    """
    return [] if _was_rejected(view) else _named_by_enough(view.subject, _refusing(view))


def is_about_the_sender(view: SigningView) -> bool:
    """Return True if nobody rejected a refused request, and it failed only for a suspended or removed client."""
    others = [
        key for key, verdict in _refusing(view).items() if VOID_REQUESTS.keys().isdisjoint(verdict.codes)
    ]
    has_void = len(others) < len(_refusing(view))
    return has_void and not _was_rejected(view) and not _leaves_no_quorum(view.subject, others)


def _refusing(view: SigningView) -> dict[bytes, Verdict]:
    return {key: node.verdict for key, node in view.nodes.items() if node.verdict and node.refuses}


def _was_rejected(view: SigningView) -> bool:
    codes = {code for verdict in _refusing(view).values() for code in verdict.codes}
    return False in view.votes.replies().values() or not _REJECTIONS.isdisjoint(codes)


def check_not_forbidden(
    client: ClientSession, subject: Subject, paying_only: Callable[[Sequence[SpendOutput]], Subject]
) -> None:
    """Raise Refused if dry runs show an output that so many nodes refuse even alone that the others are no quorum.

    `paying_only` drafts a part of the payment. Without answers, the request itself will tell.
    """
    refusals, paid = _refusals(client, subject), subject.spend.outputs_to_others
    tags = {key: payee_tags(reply.codes) for key, reply in refusals.items()}
    name_of = client.party.need_roster().name_of
    is_unlisted = any("policy-destination" in reply.codes for reply in refusals.values())
    advice = (
        "; to allow a payee, run `assent policy allow ADDRESS --name WHO` on a node" if is_unlisted else ""
    )
    if outputs := _named_by_enough(subject, refusals):
        refusing = ", ".join(
            sorted(name_of(key) for key, reply in refusals.items() if reply.report.forbidden)
        )
        if any(NAME_LISTED in reply.codes for reply in refusals.values()):
            raise misnamed_error(refusing, outputs)
        raise forbidden_error(refusing, outputs, advice)

    def why_refused(part: Sequence[SpendOutput]) -> str:
        said = refusals if len(part) == len(paid) else _refusals(client, paying_only(part), refusals)
        same = {
            key: both for key in tags if key in said and (both := tags[key].intersection(said[key].codes))
        }
        if not _leaves_no_quorum(subject, same):
            return ""
        reasons = sorted({tag for each in same.values() for tag in each})
        return f"refused by {', '.join(sorted(map(name_of, same)))} ({', '.join(reasons)})"

    if found := refused_alone(paid, why_refused):
        output, why = found
        if any(tag.startswith(_AMOUNT_TAGS) for each in tags.values() for tag in each if tag in why):
            advice = "; the amount is more than the policies allow for this payee"
        elif _ANY_CAUSE.issuperset(tag for each in tags.values() for tag in each):
            advice = "; the cause may be the day or the hour, so see `assent policy show` on a node"
            others = sorted((it for it in paid if it is not output), key=lambda it: it.amount_sats)
            if others and why_refused(others[:1]):
                raise Refused(f"{why}, and not for one row alone{advice}", code="refused-by-nodes")
        raise _naming(f"{why}: {sats(output.amount_sats)} to {place(output)}{advice}", [output])


def _refusals(
    client: ClientSession, subject: Subject, awaited: Collection[bytes] = ()
) -> dict[bytes, DryRunReply]:
    replies = dry_run(client, subject, awaited)[0].said
    return {key: reply for key, reply in replies.items() if reply.decision == Decision.REFUSE}


def _leaves_no_quorum(subject: Subject, nodes: Collection[bytes]) -> bool:
    return bool(nodes) and not subject.possible_without(subject.wallet.charter.participants(nodes))


def _named_by_enough(subject: Subject, refusals: Mapping[bytes, Verdict | DryRunReply]) -> list[SpendOutput]:
    named = {key: refusal.report.forbidden for key, refusal in refusals.items()}

    def is_forbidden(output: SpendOutput) -> bool:
        return _leaves_no_quorum(subject, [key for key, indexes in named.items() if output.index in indexes])

    return list(filter(is_forbidden, subject.spend.outputs_to_others))
