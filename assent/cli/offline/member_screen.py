"""The air-gapped signer's screen for one change of members."""

from __future__ import annotations

from collections.abc import Iterator

from assent._device.members.reviewing import Review
from assent.cli.member.screens import show_review
from assent.cli.output import Output, words_table
from assent.events import Level
from cluster.admin.end_words import end_lines
from cluster.admin.member_replies import MemberChange, MemberDelay
from cluster.admin.member_reviews import ChangeReview
from cluster.errors import one_line
from policy.profile.wording import duration, elapsed, remaining

__all__ = ["show_change"]


def show_change(output: Output, change: MemberChange, review: ChangeReview) -> None:
    """Print a change's edits, answers, age and effects, and the fingerprint if it adds somebody."""
    output.talk(f"\nchange of members {change.id[:16]}, proposed by {change.proposer}")
    for line in change.lines:
        output.talk(f"  {one_line(line)}")
    output.talk(f"  approved by: {', '.join(change.approved) or 'nobody'}")
    if change.refused:
        output.talk(f"  REFUSED by: {', '.join(change.refused)}", Level.WARNING)
    if change.void:
        output.talk(f"  VOID here: {change.void}", Level.WARNING)
        return
    for row in () if change.delay is None else _delay_rows(change.delay, review):
        output.talk(f"  {row}")
    for row in () if change.end is None else end_lines(change.end):
        output.talk(f"  {row}")
    show_review(output, Review(change.lines, review.wallets, (), review.nodes))
    if review.harm:
        output.talk(one_line(review.harm), Level.WARNING)
    elif review.words:
        output.talk(f"fingerprint:\n{words_table(review.words)}")


def _delay_rows(delay: MemberDelay, review: ChangeReview) -> Iterator[str]:
    if not delay.long_ms:
        yield "it has no delay, so approving signs it, which cannot be taken back"
        return
    yield from (f"its age, as {age.node} reports: {elapsed(age.age_ms)}" for age in review.ages)
    if all(age.age_ms != delay.age_ms for age in review.ages):
        yield f"its age, by the dates that the coordinator wrote in the bundles: {elapsed(delay.age_ms)}"
    length = duration(delay.long_ms if delay.reasons else delay.short_ms)
    yield f"its delay here is {length}{', because:' if delay.reasons else ''}"
    yield from (f"  {reason}" for reason in delay.reasons)
    deals = "" if review.nodes is None else " and deals this device's share"
    if delay.wait_ms:
        yield f"{remaining(delay.wait_ms)} of it remain; this device signs only if you approve after that"
    else:
        yield f"it has passed, if that age is true; approving signs the change{deals}, which cannot be taken back"
