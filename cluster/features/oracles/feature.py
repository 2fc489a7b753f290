"""Oracles as a feature of a node. A node loads the rest of their code only once a profile names one."""

from __future__ import annotations

from functools import partial

from cluster.admin.control.replies import OraclesAsked
from cluster.admin.control.requests import AskOracles
from cluster.admin.control.status_replies import Alarm
from cluster.admin.control.verbs import Controlled, Proof, Result, Verb
from cluster.admin.policy.policies import oracles_to_check, texts_in, wallet_named, weighed, with_wallet_ids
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


def _ask(node: Node, request: AskOracles, now: Now, entropy: bytes) -> Result:
    rule = oracles_to_check(
        weighed(
            node, with_wallet_ids(node.judge.profiles, texts_in(request)), wallet_named(node, request.wallet)
        )
    )
    if rule is None:
        return OraclesAsked(0), None
    told = node.chain.oracle_backends
    for key in () if request.is_repeat else rule.keys:  # the owner may just have changed a backend
        told.pop(key, None)
    if not node.routers or not node.parts.load_now(ORACLES.name):
        return OraclesAsked(0), None
    from cluster.features.oracles.signer.part import oracles_of

    oracles = oracles_of(node)
    assert oracles is not None
    step = node.visited(partial(oracles.ask_backends, rule), now, entropy)
    return OraclesAsked(sum(key not in told for key in rule.keys)), step


def _verbs(node: Node) -> list[Verb]:
    return [Verb(AskOracles, Proof.NONE, partial(_ask, node))]


ORACLES = Controlled("oracles", _load, _names_oracles, verbs=_verbs, status=_status, alarms=_alarms)
