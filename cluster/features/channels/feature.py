"""Channels as features of a node. A node loads the rest of their code only for a channel wallet."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from cluster.admin.control.channel_requests import ApproveChannels, ApproveExit, ApproveHost, GetMemberNeeds
from cluster.admin.control.status_replies import Alarm
from cluster.admin.control.verbs import Controlled, Proof, Result, Verb
from cluster.errors import StateError, UsageError
from cluster.protocol.machine.parts import Feature, Part
from cluster.protocol.machine.step import Now
from cluster.protocol.wallets.channel_wallet import is_channel_member
from cluster.signer.node.node import Node

if TYPE_CHECKING:
    from cluster.signer.node.wallets.channel_rules import ChannelKeygen


def _offer_keygen(node: Node) -> Part:
    def load_rules() -> ChannelKeygen | None:
        with suppress(ImportError, StateError), node.parts.guard():
            from cluster.features.channels.signer.setup import keygen as channel_keygen

            return channel_keygen
        return None

    node.keygen.load_channel_rules = load_rules
    return Part()


def _load(node: Node) -> Part:
    from cluster.features.channels.signer.part import ChannelPart

    return ChannelPart(node)


def _approve(node: Node, request: ApproveExit | ApproveHost, now: Now, entropy: bytes) -> Result:
    if isinstance(request, ApproveExit) and node.channel_duties is None and not node.parts.failed:
        raise UsageError("this node has no channel wallet", code="unknown-id")
    from cluster.features.channels.admin.facts import approve_exit
    from cluster.features.channels.admin.hosts import approve_host

    if isinstance(request, ApproveExit):
        return approve_exit(node, request, now, entropy)
    return approve_host(node, request, now, entropy)


def _join(node: Node, request: GetMemberNeeds | ApproveChannels, now: Now, entropy: bytes) -> Result:
    from cluster.features.channels.admin.joining import answer_request

    return answer_request(node, request, now, entropy)


def _verbs(node: Node) -> list[Verb]:
    return [
        *(Verb(kind, Proof.OWNER, partial(_approve, node)) for kind in (ApproveExit, ApproveHost)),
        Verb(GetMemberNeeds, Proof.NONE, partial(_join, node)),
        Verb(ApproveChannels, Proof.OWNER, partial(_join, node)),
    ]


def _status(node: Node, now: Now) -> dict[str, object]:
    from cluster.features.channels.admin.facts import channel_wallets

    return {"channels": channel_wallets(node, node.judge, now)}


def _alarms(node: Node, now: Now) -> list[Alarm]:
    from cluster.features.channels.admin.facts import channel_alarms

    return list(channel_alarms(node))


CHANNEL_KEYGEN = Feature("channel key generation", _offer_keygen)

CHANNELS = Controlled[Node](
    "channels",
    _load,
    lambda node, wallet_id: is_channel_member(node.keygen.wallets[wallet_id].charter, node.me),
    _verbs,
    _status,
    _alarms,
)
