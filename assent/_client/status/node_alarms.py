"""Which of a node's alarms people are told of, and in which words."""

from __future__ import annotations

from collections.abc import Iterable

from cluster.admin.control.status_replies import Alarm

__all__ = ["alarm_text", "is_often_brief", "plain_alarms", "what_happened", "worth_telling"]

_HAPPENED = {
    "spent-unheard": "has seen coins spent without a request",
    "rollback": "runs from an old copy of its data, and signs nothing",
    "rollback-unproven": "signs nothing until its peers confirm that its data is the latest",
    "peer-rolled-back": "runs from an old copy of its data, so the others do not sign with it",
    "peer-two-lives": "has run as two copies, so the others do not sign with it",
    "roster-split": "has proof that two rival lists of members are both final, so a node may be stolen",
    "chain-split": "has chain backends that disagree",
    "chain-went-back": "has a chain backend whose tip went back",
    "chain-stands-still": "has had no new block for hours",
    "oracle-conflict": "has proof that one of its oracles lied",
    "policy-outdated": "was restored with an older policy than it last had, and asks its owner about every payment",
    "stop-lifted": "obeys a removal or a lower amount that the other nodes have lifted",
    "restart-needed": "could not load the code that a wallet needs, and must be restarted",
}


def worth_telling(alarms: Iterable[Alarm]) -> list[Alarm]:
    """Leave out silent peers, since every phone that locks is one, and channels, which have their own findings."""
    return [a for a in alarms if a.code != "peer-hidden" and not a.code.startswith("channel-")]


def plain_alarms(alarms: Iterable[Alarm]) -> list[Alarm]:
    """Return the alarms that `status` and `doctor` do not find among their checks of members, policies and oracles."""
    checked = ("roster-split", "version-mismatch", "restart-needed", "policy-", "oracle-")
    return [alarm for alarm in worth_telling(alarms) if not alarm.code.startswith(checked)]


def is_often_brief(alarm: Alarm) -> bool:
    """Return True if an ordinary restart or a new block can raise this alarm for some seconds."""
    return alarm.code in {"rollback-unproven", "chain-split"}


def what_happened(alarm: Alarm) -> str:
    """Return what an alarm means, with its code."""
    is_view = alarm.code.startswith("policy-chain-")
    other = "has no fresh view of the chain, so rules that need the chain wait" if is_view else "has an alarm"
    return f"{alarm.about} {_HAPPENED.get(alarm.code, other)} ({alarm.code})"


def alarm_text(alarm: Alarm) -> str:
    """Return a sentence about an alarm, which has no amount and no address."""
    step = "For details, run there: assent doctor"
    if alarm.code.startswith("peer-"):  # only a peer can be a phone
        step = f"To do: {Alarm.of(alarm.code, alarm.about).do} (on a phone, open the app)"
    elif alarm.code == "spent-unheard":
        step = f"To do: {Alarm.of(alarm.code, alarm.about).do}"
    return f"Node {what_happened(alarm)}. {step}"
