"""The end of a change that waits, and its wording on a terminal."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta

from msgspec import Struct

from policy.profile.wording import duration

_HOUR_MS = 3_600_000


class Act(Struct, frozen=True):
    """Something that a person must do. `who` is a node's name, or for `consent` the approvals that are missing.

    `do` is a key of `_WORDS`. `wait_ms` is the time that the act then takes, if its words name one.
    """

    do: str
    who: str = ""
    wait_ms: int = 0


class ChangeEnd(Struct, frozen=True):
    """When a change takes effect, on the wall clock, provided that the `acts` are done.

    `until_ms` is None while a needed node is off, silent or has not approved. `sooner_ms` is an earlier date that
    needs all of `sooner_if`, or None.
    """

    until_ms: int | None
    acts: tuple[Act, ...]
    sooner_ms: int | None = None
    sooner_if: tuple[Act, ...] = ()


_WORDS = {
    "approve": "approve on {who}",
    "approve-and-run": "approve on {who}, and keep it on for {wait}",
    "approve-twice": "approve on {who}, and once more after {wait}",
    "approve-unseen": "approve on {who}, and keep it on for its delay, which is {wait} at the other nodes; "
    "on a phone or an air-gapped signer, approve once more after that instead",
    "approve-again": "approve once more on {who}, now that its delay has passed",
    "approve-then": "approve once more on {who} then",
    "approve-later": "approve once more on {who}, {wait} after another node has heard of the change",
    "run": "keep {who} on for {wait} more",
    "switch-on": "switch {who} on",
    "switch-on-and-run": "switch {who} on, and keep it on for {wait}",
    "keep-on": "keep {who} on until then, because only its running time counts",
    "be-on": "have {who} on then; it may be off meanwhile, if the other nodes confirm its clock afterwards",
    "stay-on": "keep {who} on until then, or approve there; otherwise the delay is the long one",
    "ask": "look on {who} for its date, which releases before 0.14 do not report",
    "receive": "have {who} on once the change is signed, so that it receives its new share",
    "consent": "get the missing approval ({who})",
    "too-few": "recover a lost node or end a suspension, because too few nodes can sign this",
}


def _utc_date(wall_ms: int) -> str:
    return f"{datetime(1970, 1, 1, tzinfo=UTC) + timedelta(milliseconds=wall_ms + 30_000):%Y-%m-%d %H:%M} UTC"


def end_lines(end: ChangeEnd, date: Callable[[int], str] = _utc_date) -> Iterator[str]:
    """Yield the date, or that there is none, and then what must be done."""
    yield "no date yet" if end.until_ms is None else f"waits until {date(end.until_ms)}"
    yield from (f"to do: {_worded(act)}" for act in end.acts)
    if end.sooner_ms is not None:
        yield f"to wait only until {date(end.sooner_ms)}: {', and '.join(map(_worded, end.sooner_if))}"


def _worded(act: Act) -> str:
    step_ms = _HOUR_MS if act.wait_ms > _HOUR_MS else 60_000
    wait = duration(-(-act.wait_ms // step_ms) * step_ms)
    return _WORDS.get(act.do, "upgrade Assent to see what {who} needs").format(who=act.who, wait=wait)
