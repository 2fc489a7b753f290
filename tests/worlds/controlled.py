"""Calls the control verbs of a simulated node, as its owner's commands do."""

from __future__ import annotations

import pytest

from assent._device.members.node_changes import Cluster
from cluster.admin.control import member_requests as requests
from cluster.admin.control.proofs import proof_of
from cluster.admin.control.requests import GetChallenge
from cluster.admin.members.member_files import origins_in, roster_store_of
from cluster.admin.node_handler import NodeHandler
from cluster.errors import ClusterError
from cluster.protocol.messages.codec import encode


def call(world, name, request, *, as_owner=False, **more):
    """Return a node's reply to a request, once the cluster has settled."""
    handler = NodeHandler(world.node(name), encode(world.roster), world.watch.judges[name])
    fields = request.to_json() | more
    if as_owner:
        challenge = handler.handle(GetChallenge().to_json(), world.now, world.entropy())[0].challenge
        fields = proof_of({**fields, "challenge": challenge}, world.seats[name].identity.sign)
    reply, step = handler.handle(fields, world.now, world.entropy())
    if step is not None:
        world.perform(name, step)
        world.settle()
    return reply


def shown(world, name="node0"):
    """Return the members as a node shows them."""
    return call(world, name, requests.ListMembers())


def cluster_at(world, name="node0"):
    """Return what a command on this node knows."""
    copy = call(world, name, requests.ExportMembers())
    return Cluster(roster_store_of(copy), shown(world, name), origins_in(copy), world.now.wall_ms)


def propose(world, edits, name="node0"):
    """Propose a change of nodes, and return its id."""
    return bytes.fromhex(call(world, name, requests.ProposeNodes(encode(edits)), as_owner=True).id)


def code_of(act):
    """Return the code of the error that `act` raises."""
    with pytest.raises(ClusterError) as raised:
        act()
    return raised.value.code
