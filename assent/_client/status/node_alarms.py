"""Which of a node's alarms people are told of, on a phone and through `notify`."""

from __future__ import annotations

from collections.abc import Iterable

from cluster.admin.status_replies import Alarm

__all__ = ["alarm_text", "is_often_brief", "worth_telling"]

_HAPPENED = {
    "spent-unheard": "has seen coins spent without a request; if nobody meant that, run `assent freeze` now",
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


def is_often_brief(alarm: Alarm) -> bool:
    """Return True if an ordinary restart or a new block can raise this alarm for some seconds."""
    return alarm.code in {"rollback-unproven", "chain-split"}


def alarm_text(alarm: Alarm) -> str:
    """Return a sentence about an alarm, which has no amount and no address."""
    # Only a peer can be a phone. The other alarms are about the node beside this service.
    in_app = " (on a phone, open the app)" if alarm.code.startswith("peer-") else ""
    if alarm.code.startswith("policy-chain-"):
        what = f"has no fresh view of the chain ({alarm.code}), so rules that need the chain wait"
    elif (what := _HAPPENED.get(alarm.code, "")) == "":
        return f"There is an alarm about {alarm.about} ({alarm.code}). For details, run there: assent doctor{in_app}"
    return f"Node {alarm.about} {what}. For details, run there: assent doctor{in_app}"
