"""The text of the inbox's entries. Each ends with what the reader can do, and by when."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence

from assent._client.signing.awaited_words import awaited_line, carry_advice, still_condition, still_text
from assent._device.inbox.at_node import NodeInbox
from assent.cli.common.output import Output, words_table
from assent.cli.entry_rows import payee_entry, to_answer
from assent.cli.policy.shown import change_shown
from assent.cli.request_rows import people_in, print_addresses, request_rows
from assent.events import Level
from cluster.admin.control.member_replies import MemberChange
from cluster.admin.control.pending import (
    Approvals,
    ChangeShown,
    Matter,
    PayeeProposed,
    ProofShown,
    RequestShown,
    WalletProposed,
)
from cluster.admin.dates import local_date
from cluster.errors import one_line
from policy.profile.wording import sats

__all__ = [
    "NOTHING_WAITS",
    "entry_text",
    "matter_rows",
    "member_text",
    "other_request",
    "print_inbox",
    "print_others",
]

NOTHING_WAITS = "nothing waits for you"


def print_inbox(
    output: Output, inbox: NodeInbox, texts: Mapping[str, str] | None = None, more: Sequence[str] = ()
) -> None:
    """Print a node's inbox. `texts` replaces the text of pending entries, by id, and `more` follows the others."""
    people = people_in(inbox.members)
    blocks = [(texts or {}).get(matter.id) or entry_text(output, matter, people) for matter in inbox.pending]
    text = "\n\n".join((*blocks, *map(member_text, inbox.member_changes)))
    facts = {"pending": inbox.pending, "member_changes": inbox.member_changes, "others": inbox.others}
    output.give(facts | ({"upgraded": inbox.upgraded} if inbox.upgraded else {}), text or NOTHING_WAITS)
    others = [
        other_request(
            matter.id, matter.proof or matter.sent_sats or 0, matter.approvals, matter.expires_at_ms
        )
        if isinstance(matter, RequestShown)
        else entry_text(output, matter, people)
        for matter in inbox.others
    ]
    print_others(output, [*others, *more])
    if ended := "\n\n".join(entry_text(output, matter) for matter in inbox.upgraded):
        output.talk(f"\nEnded by the upgrade; propose again what you still want:\n\n{ended}", Level.WARNING)
    for matter in (*inbox.pending, *inbox.others):
        if isinstance(matter, RequestShown):
            print_addresses(output, matter.id, matter.proof)


def print_others(output: Output, blocks: Iterable[str]) -> None:
    """Print what needs no approval from the reader, who may still stop it."""
    if text := "\n\n".join(blocks):
        output.talk(f"\nOpen, and not waiting for your approval:\n\n{text}")


def other_request(
    request_id: str, asked: ProofShown | int, approvals: Approvals | None, expires_at_ms: int
) -> str:
    """Return the short form of a request that waits for others. `asked` is a proof, or the sats that it pays."""
    from cluster.admin.signing.proof_shown import proof_summary  # imported late: few requests are proofs

    if isinstance(asked, ProofShown):
        what = proof_summary(asked)
    else:
        what = f"pays {sats(asked)}" if asked else "pays only a fee, and returns the rest to the wallet"
    rows = [f"request {request_id[:16]} {what}, and expires {local_date(expires_at_ms)}"]
    rows += [f"  refused by: {', '.join(approvals.refused)}"] if approvals and approvals.refused else []
    if approvals and approvals.still and (awaited := still_text(approvals.still)):
        rows.append(f"  {awaited_line(awaited, still_condition(approvals.still))}")
    if approvals and approvals.still and approvals.still.names("carry"):
        rows.append(f"  to take it there: {carry_advice(request_id)}")
    short = request_id[:16]
    return "\n".join([*rows, f"  `assent explain {short}` shows it, and `assent refuse {short}` rejects it"])


def member_text(change: MemberChange) -> str:
    """Return a change of members that waits for the reader."""
    from assent.cli.member.screens import change_text

    return f"{change_text(change, with_advice=False)}\n{to_answer(change.id)}"


def entry_text(output: Output, matter: Matter, people: Collection[str] = ()) -> str:
    """Return an entry of a list, with how to answer it."""
    if isinstance(matter, PayeeProposed):
        return payee_entry(matter)
    rows = [
        output.styled(output.amounts(text), level)
        for text, level in matter_rows(matter, people, lists_all=output.verbose)
    ]
    if isinstance(matter, RequestShown | WalletProposed):
        rows.append(to_answer(matter.id, matter.expires_at_ms))
    return "\n".join(rows)


def matter_rows(
    matter: Matter, people: Collection[str], *, lists_all: bool = False
) -> list[tuple[str, Level]]:
    """Return the lines that describe a request, wallet, payee or policy change, each with its colour level."""
    if isinstance(matter, ChangeShown):
        return [(change_shown(matter), Level.INFO)]
    rows = [(f"{matter.kind} {matter.id}", Level.INFO)]
    if isinstance(matter, RequestShown):
        return rows + request_rows(matter, people, lists_all=lists_all)
    rows += [(f"  {one_line(line)}", Level.INFO) for line in matter.lines]
    if isinstance(matter, WalletProposed) and matter.words:
        rows.append((words_table(matter.words), Level.INFO))
    return rows
