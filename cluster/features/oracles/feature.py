"""Oracles as a feature of a node. A node loads the rest of their code only once a profile names one."""

from __future__ import annotations

from cluster.admin.status_replies import Alarm
from cluster.admin.verbs import Controlled
from cluster.protocol.machine.parts import Part
from cluster.protocol.machine.step import Now
from cluster.signer.node.node import Node


def _names_oracles(node: Node, wallet_id: bytes) -> bool:
    # The part keeps no records, so a profile that has been replaced since need not load it.
    profile = node.judge.profiles.profile_for(wallet_id) if node.has_started and node.asks_oracles else None
    return profile is not None and bool(profile.oracles)


def _load(node: Node) -> Part:
    from cluster.features.oracles.signer.part import OraclePart

    return OraclePart(node)


def _status(node: Node, now: Now) -> dict[str, object]:
    from cluster.features.oracles.admin import oracle_views

    return {"oracle_views": oracle_views(node, now)}


def _alarms(node: Node, now: Now) -> list[Alarm]:
    from cluster.features.oracles.admin import oracle_alarms

    return list(oracle_alarms(node, now))


ORACLES = Controlled("oracles", _load, _names_oracles, status=_status, alarms=_alarms)
