"""Says what is unsettled about the members, for `assent status`, `pending`, `doctor` and `member`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from assent._client.members.known import known_members
from cluster.admin.control.member_replies import SPLIT_ADVICE, MembersShown
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir
from cluster.protocol.messages.release import RELEASE, release_name

__all__ = ["News", "member_news", "members_if_known", "release_news", "rival_news", "unacknowledged_names"]


class News(NamedTuple):
    """One unsettled matter: a stable code, what is the case, what to do, and its change of members."""

    code: str
    text: str
    do: str
    change_id: str = ""

    def __str__(self) -> str:
        return f"{self.text}; {self.do}"


def unacknowledged_names(shown: MembersShown) -> str:
    """Name the nodes that have not entered the epoch. One that took over a removed node's name is "the new NAME"."""
    former = {member.name for member in shown.former}
    return ", ".join(f"the new {name}" if name in former else name for name in shown.unacknowledged)


def members_if_known(datadir: DataDir) -> MembersShown | None:
    """Return the members, or None if there is no roster yet, or the running process cannot say."""
    try:
        return known_members(datadir)
    except ClusterError:
        return None


def member_news(shown: MembersShown | None) -> Iterator[News]:
    """Yield the open changes and resharings, suspensions, and what keeps the epoch from being obeyed everywhere."""
    if shown is None:
        return
    yield from rival_news(shown)
    if shown.removed:
        is_needed = any(shown.me in (*r.not_dealt, *r.unacknowledged) for r in shown.resharings)
        do = "keep it running, and see `assent member list`" if is_needed else "use another device"
        yield News("device-removed", f"{shown.me} has been removed from the cluster", do)
        return
    for change in shown.changes:
        text = f"change of members {change.id[:16]} by {change.proposer} is open: {'; '.join(change.lines)}"
        answer = f"answer with `assent approve {change.id[:16]}` or `assent refuse {change.id[:16]}`"
        if change.needs_answer or not (change.in_force and change.nodes and change.nodes.keys):
            do = answer if change.needs_answer else "see `assent member list`"
            yield News("member-change-open", text, do, change.id)
    yield from _resharing_news(shown)
    if shown.suspended:
        text = f"suspended at this node: {', '.join(shown.suspended_names)}"
        yield News("member-suspended", text, "`assent member resume` ends that")
    if shown.unacknowledged != shown.bound_to_rival:
        text = (
            f"no acknowledgement of the present members has reached this device from "
            f"{unacknowledged_names(shown)}, which may still obey removed members"
        )
        # A client's copy of the acknowledgements is only as new as its last exchange with a coordinator.
        advice = (
            "check with `assent member list`; start or open each node that it still names, "
            "or take it a file from `assent member export`"
        )
        yield News("epoch-unacknowledged", text, advice)
    yield from release_news(shown.other_releases)
    yield from map(_unanswered_signer, shown.unanswered_signers)


def _unanswered_signer(name: str) -> News:
    return News(
        "signer-unanswered",
        f"air-gapped signer {name} has answered no bundle under {release_name(RELEASE)}, so a rescue may fail",
        f"upgrade it, then run `assent offline export --to {name} --drill --out FOLDER` here, "
        "`assent offline sign FOLDER` there, and `assent offline import FOLDER` here",
    )


def rival_news(shown: MembersShown) -> Iterator[News]:
    """Yield the alarm for two final rivals, and name the nodes that have acknowledged a rival which lost."""
    if shown.split:
        yield News("roster-split", "CONFLICT: two rival lists of members are both final", SPLIT_ADVICE)
    if shown.bound_to_rival:
        names = ", ".join(shown.bound_to_rival)
        text = f"the present list of members cannot become final, because {names} acknowledged a rival first"
        advice = (
            "run `assent member acknowledge` there (on a phone, use Members, and on an air-gapped signer "
            "`assent offline acknowledge`)"
        )
        yield News("rival-acknowledged", text, advice)


def _resharing_news(shown: MembersShown) -> Iterator[News]:
    for resharing in shown.resharings:
        if resharing.stage not in {"approving", "done"}:
            is_stuck = resharing.failed or resharing.declined
            text = f"new shares of wallet {resharing.holders.wallet} are unfinished: {resharing.summary}"
            do = "; ".join((*resharing.next_steps, "see `assent member list`"))
            yield News("resharing-stuck" if is_stuck else "resharing-unfinished", text, do)


def release_news(lines: Iterable[str]) -> Iterator[News]:
    """Yield a warning about each machine that runs another release."""
    for line in lines:
        yield News("older-release", line, "until then it counts as switched off")
