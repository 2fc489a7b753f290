"""Words the entries of a node's log for a terminal."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from unicodedata import east_asian_width

from assent._device.node_log.entries import (
    Change,
    Entry,
    Outcome,
    Payee,
    PolicyUsed,
    Reply,
    RequestEntry,
    Uncounted,
)
from cluster.admin.signing.proof_shown import text_rows
from cluster.errors import one_line
from policy.judging import tags
from policy.profile.wording import sats

__all__ = ["entry_lines", "party_words", "policy_words"]

_COLUMNS = 80
"""No line with another party's words is longer, or the terminal could start a row with them that imitates ours."""

_CONTINUED = "    + "
_WORD = re.compile(r" {0,2}(?:[!-~]{1,74}|[^ ]{1,37})")
"""A piece that fits a row, even if all its characters are wide."""

_KINDS = {
    "channel-payment": "payment through channels",
    "repeat": "repeat of a signed transaction",
    "unreadable": "request that this release cannot read",
}

_OUTCOMES = {
    Outcome.SIGNED: "signed here",
    Outcome.SIGNED_BY_OTHERS: "signed by other nodes",
    Outcome.PARTLY_SIGNED: "signed here; this node has not seen the other signatures",
    Outcome.APPROVED: "approved here; this node has not seen its end",
    Outcome.SETTLED: "approved here, and settled",
    Outcome.FAILED: "approved here, and failed",
    Outcome.REFUSED: "refused here",
    Outcome.REFUSED_BY_OTHERS: "refused by other nodes",
    Outcome.WITHDRAWN: "withdrawn by its requester",
    Outcome.EXPIRED: "expired here",
    Outcome.CLOSED: "ended without this node",
    Outcome.OPEN: "no end is recorded here",
}

_UNCOUNTED = {
    Uncounted.WITHDRAWN: "it was withdrawn",
    Uncounted.OTHER_PSBT: "it was for another PSBT",
    Uncounted.LAPSED: "it had lapsed",
    Uncounted.FROZEN: "a freeze had cancelled it",
    Uncounted.SUSPENDED: "the approver was suspended",
    Uncounted.REMOVED: "the approver was no member any more",
    Uncounted.REQUESTER: "the approver's own client asked",
    Uncounted.ROLE: "the policy asked for other roles",
    Uncounted.NOT_NEEDED: "the policy did not ask for it",
    Uncounted.NOT_APPROVED: "it was valid, but this node did not approve",
    Uncounted.UNKNOWN_TIER: "it was valid, but the log does not show whether the policy asked for it",
}


def entry_lines(entry: Entry, amounts: Callable[[str], str] = str) -> list[str]:
    """Return an entry's headline and its indented details, with every control character escaped.

    `amounts` rewrites the amounts of a line. It leaves quoted text alone, and others' words are always quoted.
    """
    if isinstance(entry, Change):
        headline, details = entry.summary, _change_lines(entry)
    else:
        kind = _KINDS.get(entry.kind, entry.kind.replace("-", " "))
        headline, details = f"{kind}, {_OUTCOMES[entry.outcome]}", _request_lines(entry)
    wallet = f"wallet {entry.wallet}: " if entry.wallet else ""
    lines = [f"{_time(entry.time)} UTC  {wallet}{headline}", *(f"  {line}" for line in details)]
    if entry.is_dated_by_bundle:
        lines.append("  times are those of the bundles; this air-gapped signer read them later")
    lines = [amounts(line if line.isprintable() else one_line(line)) for line in lines]
    return [row for line in lines for row in _folded(line)] if isinstance(entry, Change) else lines


def _folded(line: str) -> Iterator[str]:
    """Break a line into rows that fit the terminal. Any line of a change may quote a proposer or a policy."""
    row = "  " if line.startswith(" ") else ""
    for word in _WORD.findall(line.lstrip(" ")):
        if row and _cells(row + word) > _COLUMNS:
            yield row
            row = _CONTINUED + word.lstrip(" ")
        else:
            row += word
    yield row


def _cells(text: str) -> int:
    return len(text) if text.isascii() else sum(2 if east_asian_width(it) in "WF" else 1 for it in text)


def _quoted(label: str, text: str, remark: str = " (unverified)") -> list[str]:
    """Return another party's text after a label, or in rows of its own if it is long or could pass for our words."""
    if not text:
        return []
    line = f"{label} “{text}”{remark}"
    is_plain = text.isprintable() and "”" not in text and "  " not in text
    return [line] if is_plain and _cells(f"  {line}") <= _COLUMNS else [f"{label}{remark}:", *text_rows(text)]


def party_words(reply: Reply) -> str:
    """Name whoever gave a reply."""
    if reply.is_owner:
        return f"the owner of {reply.name}"
    return f"{reply.name} ({', '.join(reply.roles)})" if reply.roles else reply.name


def policy_words(policy: PolicyUsed) -> str:
    """Name a policy as `--policy` takes it."""
    owner = f" of wallet {policy.wallet}" if policy.wallet else ""
    return f"policy {policy.name or '(unreadable)'}, version {policy.version}{owner}, digest {policy.digest[:16]}"


def _time(time: str) -> str:
    return time.replace("T", " ").removesuffix("Z")


def _change_lines(change: Change) -> Iterator[str]:
    if change.policy is not None:
        yield policy_words(change.policy)
    yield from change.details
    if change.by:
        yield f"{'ordered' if change.kind == 'freeze' else 'agreed'} by {', '.join(change.by)}"
    if change.id is not None:
        yield f"id {change.id}"


def _request_lines(entry: RequestEntry) -> Iterator[str]:
    yield from _money_lines(entry)
    if entry.proof_text is not None:
        yield "of this text (BIP 322):"
        yield from text_rows(entry.proof_text)
        yield from (f"with {address}" for address in entry.proof_addresses)
    yield f"requested by {entry.requester} at {_time(entry.requested)}"
    yield from _quoted("entered on", entry.unverified_origin)
    yield from _quoted("note", entry.unverified_note)
    yield from _reply_lines(entry)
    if entry.reported_signers:
        yield f"signers, as the coordinator reported: {', '.join(entry.reported_signers)}"
    policy = "no policy" if entry.policy is None else policy_words(entry.policy)
    yield f"verdict here: {entry.verdict or 'none'} [{', '.join(entry.codes)}], under {policy}"
    yield f"id {entry.id}"
    if entry.txid is not None:
        yield f"txid {entry.txid}"
    yield from (f"replaces txid {txid}" for txid in entry.replaces)
    if entry.repeats is not None:
        yield f"repeats id {entry.repeats}"
    yield from (f"payment hash {payment_hash}" for payment_hash in entry.payment_hashes)


def _money_lines(entry: RequestEntry) -> Iterator[str]:
    if entry.sats is None or entry.fee_sats is None:
        return
    for payee in entry.payees:
        yield _payee_line(payee, is_verified=entry.is_verified)
        yield from _name_lines(payee)
    for output in entry.unverified_change:
        yield f"{_payee_line(output, is_verified=False)}, which the request calls change (unverified)"
        yield from _name_lines(output)
    if not entry.payees and entry.is_verified:
        yield "to the wallet itself"
    if entry.payees and not entry.is_verified:
        yield f"without backup/{entry.wallet}.json, a payee may be this wallet itself"
    total = f"{sats(entry.sats)} in all, " if len(entry.payees) > 1 else ""
    left = "" if entry.left_sats is None else f"; {sats(entry.left_sats)} left the wallet"
    yield f"{total}fee {'at most ' if entry.txid is None else ''}{sats(entry.fee_sats)}{left}"


def _payee_line(payee: Payee, *, is_verified: bool) -> str:
    parts = [f"{sats(payee.sats)} to {payee.address}"]
    if payee.swap_to:
        parts.append(f"a swap for {payee.swap_to}{'' if is_verified else ' (unverified)'}")
    if payee.own_wallet:
        parts.append(f"an address of wallet {payee.own_wallet}")
    if payee.lists:
        parts.append(f"listed in {' and '.join(payee.lists)}")
    return ", ".join(parts)


def _name_lines(payee: Payee) -> Iterator[str]:
    yield from _quoted("  the policy calls it", payee.name, "")
    if payee.unverified_name != payee.name:
        yield from _quoted("  the requester calls it", payee.unverified_name)


def _reply_lines(entry: RequestEntry) -> Iterator[str]:
    if entry.approved_by:
        yield f"approved by {_dated(entry.approved_by)}"
    if entry.grant is not None:
        yield f"approved in advance by this node's owner, with grant {entry.grant[:16]}"
    is_unsure = any(reply.why is Uncounted.UNKNOWN_TIER for reply in entry.not_counted)
    if (
        entry.verdict == "approve"
        and entry.codes == (tags.TIER,)
        and not (entry.approved_by or entry.grant or is_unsure)
    ):
        yield "this node's policy asked nobody"
    for reply in entry.not_counted:
        assert reply.why is not None
        yield f"not counted: the approval of {_dated([reply])}; {_UNCOUNTED[reply.why]}"
    if entry.rejected_by:
        yield f"rejected by {_dated(entry.rejected_by)}"


def _dated(replies: Iterable[Reply]) -> str:
    return ", ".join(f"{party_words(reply)} at {_time(reply.time)}{_stated(reply)}" for reply in replies)


def _stated(reply: Reply) -> str:
    stated = reply.unverified_time
    return "" if stated is None else f" (dated {_time(stated)} by its sender, unverified)"
