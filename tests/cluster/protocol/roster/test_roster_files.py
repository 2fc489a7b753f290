# tier: quick
"""A roster is built only from public parts that this release can read, and each member checks its own entry."""

import json

import pytest
from msgspec.structs import replace
from worlds.world import TestIdentity

from cluster.protocol.roster.file import read_roster_file, write_roster_file
from cluster.protocol.roster.public_part import (
    PublicPart,
    own_entry,
    read_public_part,
    roster_of,
    write_public_part,
)
from cluster.protocol.roster.roster import PAIRED_VERSION, RosterError
from curve import Point


def part_of(role, **fields):
    key = TestIdentity(role).public
    return replace(PublicPart(1, "regtest", role, role, key, key[::-1], (), (), (), "", ""), **fields)


KEY = Point.GENERATOR.to_bytes()
NODE = part_of("node", host_pubkeys=(KEY,), signing_pubkeys=(b"\3" + KEY[1:],), roles=("home",))
COORDINATOR = part_of("coordinator", endpoint="tcp://127.0.0.1:5555")
ROSTER = roster_of((NODE, COORDINATOR), bytes(32))


@pytest.mark.parametrize("change", [{"format": "assent-other"}, {"version": 3}], ids=str)
@pytest.mark.parametrize(
    ("read", "data"),
    [
        (read_roster_file, write_roster_file(ROSTER)),
        (read_public_part, write_public_part(NODE, TestIdentity("node"))),
    ],
    ids=["roster", "public part"],
)
def test_a_file_of_another_format_or_version_is_not_read(read, data, change):
    assert read(data) in {ROSTER, NODE}
    with pytest.raises(RosterError, match="unsupported format"):
        read(json.dumps(json.loads(data) | change).encode())


@pytest.mark.parametrize("roles", [(), ("home", "office")], ids=str)
def test_a_nodes_public_part_has_exactly_one_role(roles):
    with pytest.raises(RosterError, match="exactly one quorum role"):
        read_public_part(write_public_part(replace(NODE, roles=roles), TestIdentity("node")))


@pytest.mark.parametrize(
    ("parts", "reason"),
    [
        ((NODE, COORDINATOR, part_of("viewer")), "no viewers"),
        ((COORDINATOR,), "at least one node"),
        ((NODE,), "one coordinator"),
    ],
)
def test_a_first_roster_has_a_node_a_coordinator_and_no_viewer(parts, reason):
    with pytest.raises(RosterError, match=reason):
        roster_of(parts, bytes(32))


@pytest.mark.parametrize(
    ("roster", "reason"),
    [
        (replace(ROSTER, network="mainnet"), "is for mainnet"),
        (roster_of((replace(NODE, transport=bytes(32)), COORDINATOR), bytes(32)), "differs"),
        (roster_of((replace(NODE, identity=bytes(32)), COORDINATOR), bytes(32)), "not in the roster"),
    ],
)
def test_a_member_accepts_only_a_roster_with_its_network_and_its_exact_entry(roster, reason):
    assert own_entry(ROSTER, NODE) == ROSTER.nodes[0]
    with pytest.raises(RosterError, match=reason):
        own_entry(roster, NODE)


def test_the_file_of_a_paired_roster_keeps_its_version():
    paired = replace(ROSTER, version=PAIRED_VERSION)
    assert read_roster_file(write_roster_file(paired)) == paired
