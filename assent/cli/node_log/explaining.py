"""`assent explain` for a request that only the node's log still has."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec import to_builtins

from assent._device.inbox.found import id_digits
from assent._device.node_log.entries import Outcome, RequestEntry
from assent._device.node_log.finding import find_profile, find_request
from assent.cli.common.call import Call
from assent.cli.node_log.text import entry_lines
from cluster.admin.control.reports import VerdictShown
from cluster.errors import ClusterError, StateError, one_line
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from policy.explaining.budgets import MEASURES
from policy.explaining.channel_rules import RULES as CHANNEL_RULES
from policy.exposure.places import layers
from policy.judging.registry import TAGS, Tag
from policy.judging.when.condition import Condition
from policy.judging.when.conditions import CONDITIONS
from policy.profile.profile import Profile
from policy.profile.wording import shown

__all__ = ["explain_from_log", "explain_without_node"]

_STATES = {
    Outcome.SIGNED: "final",
    Outcome.SIGNED_BY_OTHERS: "final",
    Outcome.PARTLY_SIGNED: "may-be-signed",
    Outcome.APPROVED: "booked",
    Outcome.SETTLED: "booked",
    Outcome.FAILED: "booked",
    Outcome.REFUSED: "refused",
    Outcome.OPEN: "open",
}

_TAGS = {tag.name: tag for tag in TAGS}
_CONDITIONS = {condition.tag: condition for condition in CONDITIONS.values()}


def explain_without_node(call: Call, datadir: DataDir, typed: str) -> None:
    """Print a request from the files of a stopped node or of a copy. Raise StateError if they have none."""
    if explain_from_log(call, datadir, id_digits(typed)):
        return
    if explain_from_log(call, datadir, _id_at_client(datadir, typed)):
        return
    from assent._client.payments.wording import short_id_advice  # imported late: it loads the wallet

    # A copy must never be started, so this does not advise that.
    raise StateError(
        f"the log in {datadir.path} has no request with the id or txid {shown(typed, 64)}; for a payment's own id "
        f"or key, give the txid that `assent payments` or the books show with it{short_id_advice(typed)}",
        code="not-running",
    )


def _id_at_client(datadir: DataDir, typed: str) -> str:
    """Return the txid or request id of a payment of the client in the same directory, or ""."""
    client = datadir.beside("client")
    if not typed or not exists(client.config_file):
        return ""
    from assent._client.payments.results.request_ids import (
        request_at_client,  # imported late: it loads the wallet
    )

    try:
        payment = request_at_client(client, typed)
    except ClusterError as error:
        if error.code == "ambiguous-id":
            raise
        return ""
    return "" if payment is None else payment.txid or payment.request_id


def explain_from_log(call: Call, datadir: DataDir, digits: str) -> bool:
    """Print the request with this id or txid as `assent node log` does, and why it was refused.

    Return False if the log has none.
    """
    entry = find_request(datadir, digits, call.output.report) if digits else None
    if entry is None:
        return False
    state = _STATES.get(entry.outcome, "closed")
    reasons = _reasons(call, datadir, entry)
    lines = [*entry_lines(entry), *reasons]
    pays = [f"pay {payee.sats:_}sat to {payee.address}" for payee in entry.payees]
    verdict = VerdictShown(entry.id, entry.wallet, state, pays, entry.verdict, list(entry.codes), [], lines)
    headline, amounts = f"request {entry.id} of wallet {entry.wallet}, {state}", call.output.amounts
    text = "\n".join([headline, *entry_lines(entry, amounts), *map(amounts, reasons)])
    call.output.give(to_builtins(verdict) | {"logged": entry}, text)
    return True


def _reasons(call: Call, datadir: DataDir, entry: RequestEntry) -> list[str]:
    if entry.verdict != "refuse":
        return []
    profile = None if entry.policy is None else find_profile(datadir, entry.policy, call.output.report)
    return [line if line.isprintable() else one_line(line) for line in refusal_lines(entry, profile)]


# Words the codes of a past refusal, with the limits of the policy that was then in force.
#
# A node keeps a refused request in memory for an hour or until it restarts, and stores only the verdict's codes.
# Judging the request again would use today's budgets and clock.


def refusal_lines(entry: RequestEntry, profile: Profile | None) -> Iterator[str]:
    """Yield the rule of each code, and where to read more. `profile` is the entry's policy, if that can be read."""
    yield "why it was refused:"
    files = [] if profile is None else list(layers(profile))
    for code in entry.codes:
        if (tag := _TAGS.get(code)) is not None:
            yield from _tag_lines(tag, files)
        elif code in CHANNEL_RULES:
            yield f"  {code}: this condition was not met: {CHANNEL_RULES[code].demands}"
        else:
            yield f"  {code}: this is one of the node's own checks, and no limit in its policy"
    if any(code.startswith("policy-velocity-") or code == "policy-tier-velocity" for code in entry.codes):
        yield "a node signs only its part of a wallet's limit, so it can refuse before the wallet reaches that limit"
        yield "the log does not say how much was used then; `assent policy show --budgets` shows what is left now"
    if (policy := entry.policy) is not None:
        wallet = f" --wallet {policy.wallet}" if policy.wallet else ""
        yield f"`assent node log --policy {policy.version}{wallet}` prints the policy of that time"


def _tag_lines(tag: Tag, files: list[Profile]) -> Iterator[str]:
    """Yield what a tag means, and the places in the policy that can have caused it."""
    if (condition := _CONDITIONS.get(tag.name)) is not None:
        yield f"  {tag.name}: {_unmet(condition)}"
        causes = [cause for file in files for cause in _clauses(condition, file)]
    else:
        yield f"  {tag.name}: {tag.checks}"
        causes = [cause for file in files for cause in _limits(tag, file)]
    if len(causes) > 1:
        yield "    at least one of these applied; the log does not say which:"
    yield from (f"    {cause}" for cause in causes)
    if tag.keys and not causes:
        yield f"    in the policy, see {', '.join(tag.keys)}"


def _unmet(condition: Condition) -> str:
    text = f"A tier's condition `{condition.key}` was not met, or could not be checked."
    # The meaning is written for the reference, where a final "this" stands for the value beside it.
    if condition.meaning.endswith(" this"):
        text += f" It holds when {condition.meaning.removesuffix('this')}the value that the tier sets."
    return text


def _clauses(condition: Condition, file: Profile) -> Iterator[str]:
    for tier in file.tiers:
        for clause in (*tier.clauses, *tier.limits):
            if clause.key == condition.key:
                yield f"the tier `{tier.name}` set `{clause.key}` (line {clause.line} of {file.name})"


def _limits(tag: Tag, file: Profile) -> Iterator[str]:
    """Yield each limit that one policy file sets for a tag. The log does not say which of several was exceeded."""
    for setting in tag.settings:
        if (value := file.value(setting)) is not None:
            where = f"line {file.line(setting)} of" if file.line(setting) else "by default in"
            yield f"{setting.key} was {setting.show(value)} ({where} {file.name})"
    for measure in MEASURES:
        if f"limits.velocity[].{measure.key}" not in tag.keys:
            continue
        for rule in file.velocity or ():
            if (limit := measure.limit(rule)) is not None:
                each = "" if rule.per is None else f" and {rule.per.value}"
                yield (
                    f"the wallet's limit on the {measure.key} was {measure.show(limit)} per {rule.window}{each} "
                    f"(line {rule.line} of {file.name})"
                )
