"""The text of the members list, of one change, and of the approval screen."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from assent._client.members.news import release_news, rival_news, unacknowledged_names
from assent.cli.common.output import Output
from assent.events import Level
from cluster.admin.control.member_replies import MemberChange, MemberShown, MembersShown
from cluster.admin.control.resharing_replies import ResharingShown
from cluster.admin.end_words import end_lines
from cluster.admin.members.resharing_advice import for_hold, for_restored
from cluster.errors import one_line

if TYPE_CHECKING:
    from assent._device.members.reviewing import Review

__all__ = [
    "change_text",
    "members_text",
    "resharing_text",
    "show_review",
    "warn_if_recovered",
    "warn_of_other_releases",
]


def members_text(shown: MembersShown) -> str:
    """Return the epoch, the members and the open changes."""
    is_dealt = all(resharing.stage == "done" for resharing in shown.resharings)
    state = ("final" if shown.final else "not final") if is_dealt else "a change of nodes is unfinished"
    rows = [f"version {shown.epoch} ({state}); a change needs the owners of {shown.quorum} nodes"]
    if shown.removed:
        rows.append(f"  {shown.me} has been REMOVED from the cluster")
    if shown.unacknowledged:
        rows.append(f"  not acknowledged by {unacknowledged_names(shown)}, which may obey removed members")
    if shown.epoch > 1:
        rows.append(f"  id {shown.epoch_id[:16]}")
    rows += [f"  {news}" for news in rival_news(shown)]
    width = max(len(member.name) for member in (*shown.members, *shown.former))
    rows += [_member_row(member, width, is_me=member.name == shown.me) for member in shown.members]
    if shown.former:
        rows += ["removed:", *(_member_row(member, width, is_member=False) for member in shown.former)]
    return "\n\n".join(("\n".join(rows), *map(change_text, shown.changes), *_resharing_blocks(shown)))


def _resharing_blocks(shown: MembersShown) -> Iterator[str]:
    """Yield each dealing. Of one that a newer change follows, only the to-dos remain, and they come last."""
    unfinished = {r.holders.wallet for r in shown.resharings if r.stage != "done"}
    earlier = [r for r in shown.resharings if r.stage == "done" and r.holders.wallet in unfinished]
    yield from (resharing_text(r) for r in shown.resharings if r not in earlier)
    for r in earlier:
        if r.next_steps:
            head = f"left over from an earlier change of wallet {r.holders.wallet} (share version {r.share_epoch}):"
            yield "\n".join((head, *(f"  to do: {step}" for step in r.next_steps)))


def resharing_text(shown: ResharingShown) -> str:
    """Return who holds a wallet's key, how far its dealing has got, and what to do next."""
    holders = shown.holders
    old, new = (
        f"{holders.t_before} of {', '.join(holders.before)}",
        f"{holders.t_after} of {', '.join(holders.after)}",
    )
    rows = [f"from {old} to {new}", shown.summary]
    rows += [f"dealt by {', '.join(shown.dealt)}"] if shown.dealt else []
    rows += [f"to do: {step}" for step in shown.next_steps]
    head = f"new shares of wallet {holders.wallet} (share version {shown.share_epoch}): {shown.stage}"
    return "\n".join((head, *(f"  {row}" for row in rows)))


def _member_row(member: MemberShown, width: int, *, is_me: bool = False, is_member: bool = True) -> str:
    notes = (
        ", ".join(member.roles) if member.roles != (member.name,) else "",
        member.person and f"of {member.person}",
        one_line(member.endpoint),
        member.receives_for and f"can only receive in wallet {member.receives_for}",
        member.left,
        f"share of {', '.join(member.holds)}" if member.holds else "",
        "this device" if is_me else "",
        "SUSPENDED at this node" if member.suspended and (is_member or member.kept_in) else "",
        *(f"does not count in wallet {wallet} yet" for wallet in member.not_counted_in),
        *(f"STILL COUNTS in wallet {wallet}" for wallet in member.kept_in),
    )
    kind = "receiver" if member.receives_for else member.kind
    return f"  {member.name:<{width}}  {kind:<11}  {'; '.join(filter(None, notes))}".rstrip()


def change_text(change: MemberChange, *, with_advice: bool = True) -> str:
    """Return one open change: its edits, the answers, and what it waits for."""
    rows = [f"change of members {change.id[:16]}, proposed by {change.proposer}"]
    rows += [f"  {one_line(line)}" for line in change.lines]
    rows += [f"  {row}" for row in _progress(change)]
    if change.own and change.may_be_spares:
        rows.append(f"  {_spare_advice(change)}")
    if change.needs_answer and with_advice:
        rows.append(f"  to answer: `assent member approve {change.id[:16]}` or `assent member refuse`")
    return "\n".join(rows)


def _spare_advice(change: MemberChange) -> str:
    away, options = (
        change.may_be_spares,
        " ".join(f"--spare {name}" for name in (*change.spares, *change.may_be_spares)),
    )
    return (
        f"the delay is long while {' or '.join(away)} is off; for a spare that is off on purpose, withdraw this with "
        f"`assent member refuse {change.id[:16]}`, and propose it again with `{options}`"
    )


def _progress(change: MemberChange) -> Iterator[str]:
    answers = {
        "approved by": change.approved,
        "REFUSED by": change.refused,
        "approved, delay over, and so signed by": change.signed,
        "no receipt from": change.no_receipt,
    }
    yield from (f"{verb} {', '.join(names)}" for verb, names in answers.items() if names)
    if change.void:
        yield f"VOID here: {change.void}"
        return
    yield from (f"waits for {what}" for what in change.waits_for)
    yield from () if change.end is None else end_lines(change.end)


def show_review(output: Output, review: Review) -> None:
    """Print who can do what with each wallet, before and after a change, and all about a change of nodes."""
    for effect in review.wallets:
        output.talk(f"wallet {effect.wallet}:")
        for before, after in zip(effect.before, effect.after, strict=True):
            if before == after:
                output.talk(f"         {one_line(before)}")
            else:
                output.talk(f"  now    {one_line(before)}\n  after  {one_line(after)}", Level.WARNING)
        if effect.assumed:
            output.talk(f"  note: {effect.assumed}")
        for warning in effect.warnings:
            output.talk(f"  warning: {one_line(warning)}", Level.WARNING)
    for note in () if review.nodes is None else review.nodes.notes():
        output.talk(note, Level.WARNING)
    for name in review.restored:
        output.talk(f"warning: {for_restored(name)}", Level.WARNING)
    if name := review.dropped_client:
        output.talk(
            f"warning: this removes {name} WITHOUT its history, keys and tokens, unless its writer has asked for it "
            f"with `assent member replace {name} --new-words`. To keep them, stop here and run that first "
            "(`assent pages change-members#replace-a-clients-key`)",
            Level.WARNING,
        )


def warn_if_recovered(output: Output, shown: MembersShown, change_id: str) -> None:
    """Warn if a change deals a share to this node, which can receive none until it takes a new seed phrase."""
    [advice] = for_hold("forgot", "", shown.me)
    if any(change_id in r.changes and advice in r.next_steps for r in shown.resharings):
        if any(change.id == change_id and change.proposer == shown.me for change in shown.changes):
            advice += f"; first withdraw this change with `assent member refuse {change_id[:16]}`"
        output.talk(f"warning: this change cannot finish as it is: {advice}", Level.WARNING)


def warn_of_other_releases(output: Output, shown: MembersShown) -> None:
    """Name the machines that run another release."""
    for news in release_news(shown.other_releases):
        output.talk(f"warning: {news}", Level.WARNING)
