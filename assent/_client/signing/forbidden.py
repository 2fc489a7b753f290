"""Reads from the nodes' verdicts which payees of a refused batch their policies refuse at any amount."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from assent._client.session import ClientSession
from assent._client.signing.forecasts import dry_run
from cluster.devices.client_views import SigningView
from cluster.errors import Refused
from cluster.protocol.messages.kinds import Decision
from cluster.protocol.requests.report_codes import outputs_in
from cluster.protocol.requests.subject import Subject
from policy.judging.tags import OWNER_NO, PERSON_NO, WAIT_CANCELLED
from policy.profile.wording import place
from taproot import SpendOutput

__all__ = ["check_not_forbidden", "forbidden_error", "forbidden_outputs", "forbidden_scripts"]

_FACT = "forbidden_scripts"

_MAX_NAMED = 3

_REJECTIONS = frozenset({OWNER_NO, PERSON_NO, WAIT_CANCELLED})


def forbidden_error(refusing: str, outputs: Sequence[SpendOutput], advice: str) -> Refused:
    """Return the error for a payment that the nodes `refusing` refused for the payees of these outputs."""
    named = ", ".join(place(output) for output in outputs[:_MAX_NAMED])
    more = f" and {len(outputs) - _MAX_NAMED} more" if len(outputs) > _MAX_NAMED else ""
    text = f"refused by {refusing}: {named}{more} may not be paid at any amount{advice}"
    error = Refused(text, code="refused-by-nodes")
    error.facts[_FACT] = [output.script_pubkey.hex() for output in outputs]
    return error


def forbidden_scripts(error: Refused) -> list[bytes]:
    """Return the scripts of the outputs that `forbidden_error` was given, or nothing for another error."""
    scripts = error.facts.get(_FACT)
    return [bytes.fromhex(script) for script in scripts] if isinstance(scripts, list) else []


def forbidden_outputs(view: SigningView) -> list[SpendOutput]:
    """Return the outputs that so many nodes name that the others are no quorum.

    Return none if somebody has rejected the request, since that was about all of its payees.
    """
    codes = {key: node.verdict.codes for key, node in view.nodes.items() if node.verdict and node.refuses}
    if False in view.votes.replies().values() or any(_REJECTIONS.intersection(c) for c in codes.values()):
        return []
    return _named_by_enough(view.subject, codes)


def check_not_forbidden(client: ClientSession, subject: Subject) -> None:
    """Raise `forbidden_error` if a dry run shows forbidden payees. Without answers, the request itself will tell."""
    replies = dry_run(client, subject)[0].said
    codes = {key: reply.codes for key, reply in replies.items() if reply.decision == Decision.REFUSE}
    if outputs := _named_by_enough(subject, codes):
        roster = client.party.need_roster()
        refusing = ", ".join(sorted(roster.name_of(key) for key, each in codes.items() if outputs_in(each)))
        is_unlisted = any("policy-destination" in each for each in codes.values())
        advice = "; to allow a payee, run `assent policy allow ADDRESS --name WHO` on a node"
        raise forbidden_error(refusing, outputs, advice if is_unlisted else "")


def _named_by_enough(subject: Subject, codes: Mapping[bytes, Sequence[str]]) -> list[SpendOutput]:
    named = {key: outputs_in(each) for key, each in codes.items()}

    def is_forbidden(output: SpendOutput) -> bool:
        nodes = [key for key, indexes in named.items() if output.index in indexes]
        return bool(nodes) and not subject.possible_without(subject.wallet.charter.participants(nodes))

    return list(filter(is_forbidden, subject.spend.outputs_to_others))
