"""Words the end of a change that waits, for a terminal."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from cluster.admin.control.end_replies import Act, ChangeEnd
from cluster.admin.control.member_replies import MembersShown
from cluster.admin.dates import local_date
from policy.profile.wording import duration, utc_date

_HOUR_MS = 3_600_000

_WORDS = {
    "approve": "approve on {who}",
    "approve-and-run": "approve on {who}, and keep it on for {wait}",
    "approve-twice": "approve on {who}, and once more after {wait}",
    "approve-unseen": "approve on {who}, and keep it on for its delay, which is {wait} at the other nodes; "
    "on a phone or an air-gapped signer, approve once more after that instead",
    "approve-again": "approve once more on {who}, now that its delay has passed",
    "approve-then": "approve once more on {who} then",
    "approve-later": "approve once more on {who}, {wait} after another node has heard of the change",
    "carry-then": "only then take the change to {who}, and approve it there",
    "carry-now": "take the change to {who}, and approve it there (`assent offline export --to {who}`, or without a "
    "coordinator `assent member export FILE`)",
    "run": "keep {who} on for {wait} more",
    "switch-on": "switch {who} on (on a phone, open the app; if it is air-gapped, take it a bundle)",
    "switch-on-and-run": "switch {who} on, and keep it on for {wait}",
    "keep-on": "keep {who} on until then, because only its running time counts",
    "be-on": "have {who} on then; it may be off meanwhile, if the other nodes confirm its clock afterwards",
    "stay-on": "keep {who} on until then, or approve there; otherwise the delay is the long one",
    "ask": "look on {who} for its date, which has not reached this device",
    "receive": "have {who} on once the change is signed, so that it receives its new share "
    "(on a phone, open the app; if it is air-gapped, take it a bundle)",
    "catch-up": "keep {who} connected to a coordinator, for 10 minutes at most, until it knows whether anybody "
    "has refused this",
    "connect-or-run": "connect {who} to a coordinator, which knows whether anybody has refused this; "
    "without one, keep it on for {wait} more",
    "consent": "get the missing approval ({who})",
    "too-few": "recover a lost node or end a suspension, because too few nodes can sign this",
}

_AIR_GAPPED_WORDS = {
    "bring-bundle": "for that later approval, export a new bundle when the wait is over, and read it here with "
    "`assent offline sign`; {who} learns the time only from bundles",
    "carry-approval": "import this signer's answer on an online device, if it does not have your approval yet",
}


def at_air_gapped(end: ChangeEnd, me: str, *, has_approved: bool = False) -> ChangeEnd:
    """Return `end` for the screen of the air-gapped signer `me`, where time and answers travel only in bundles."""
    is_later = any(
        act.who == me and act.do in {"approve-twice", "approve-then", "approve-later"} for act in end.acts
    )
    sooner_if = (
        Act("carry-approval", me) if has_approved and act == Act("approve", me) else act
        for act in end.sooner_if
    )
    acts = (*end.acts, Act("bring-bundle", me)) if is_later else end.acts
    return replace(end, acts=acts, sooner_if=tuple(sooner_if))


def members_at_air_gapped(shown: MembersShown) -> MembersShown:
    """Return the members for an air-gapped signer's screen, with what its owner must carry for each change."""
    changes = (
        replace(it, end=it.end and at_air_gapped(it.end, shown.me, has_approved=shown.me in it.approved))
        for it in shown.changes
    )
    return replace(shown, changes=tuple(changes))


def end_lines(end: ChangeEnd, *, in_utc: bool = False) -> Iterator[str]:
    """Yield the date, or that there is none, and then what must be done."""
    yield "no date yet" if end.until_ms is None else f"waits until {end_date(end.until_ms, in_utc=in_utc)}"
    yield from (f"to do: {_worded(act)}" for act in end.acts)
    if end.sooner_ms is not None:
        sooner = end_date(end.sooner_ms, in_utc=in_utc)
        yield f"to wait only until {sooner}: {', and '.join(map(_worded, end.sooner_if))}"


def end_date(wall_ms: int, *, in_utc: bool = False) -> str:
    """Format the end of a wait with its time zone."""
    return utc_date(wall_ms) if in_utc else local_date(wall_ms, with_zone=True)


def _worded(act: Act) -> str:
    step_ms = _HOUR_MS if act.wait_ms > _HOUR_MS else 60_000
    wait = duration(-(-act.wait_ms // step_ms) * step_ms)
    words = (_WORDS | _AIR_GAPPED_WORDS).get(act.do, "upgrade Assent to see what {who} needs")
    return words.format(who=act.who, wait=wait)
