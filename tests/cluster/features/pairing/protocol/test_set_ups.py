"""Each node gets its set-up's policy, and a joining device tells ready policies from all others."""

from __future__ import annotations

import os

import pytest
from worlds.pairings import READY, party

from assent_migrations.earlier_policies import EARLIER_POLICIES
from cluster.features.pairing.protocol.set_ups import (
    SET_UPS,
    built_in_name,
    node_policies,
    policy_names,
    ready_policy,
    shared_rescue,
)
from cluster.io.settings.files import profile_of_text
from cluster.protocol.roster.public_part import roster_of

RESCUE = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"
OTHER = "bcrt1qrp33g0q5c5txsp9arysrx4k6zdkfs4nce4xj0gdcccefvpysxf3qzf4jry"


@pytest.fixture(scope="module")
def roster():
    parts = [party("node", name).part for name in ("home", "phone", "spare")]
    parts += [party("person", name, roles=("treasurer",)).part for name in ("ann", "ben")]
    parts += [party("coordinator", "hub", "tcp://127.0.0.1:7711").part, party("client", "laptop").part]
    return roster_of(parts, os.urandom(32))


def test_the_spare_is_the_air_gapped_node_or_else_the_last(roster):
    assert policy_names("solo", roster, last="phone") == ("solo", "drawer", "solo")
    assert policy_names("shop", roster, last="phone", offline=["spare"]) == ("solo", "solo", "drawer")


@pytest.mark.parametrize("set_up", SET_UPS)
@pytest.mark.parametrize("rescue", ["", RESCUE])
def test_a_joining_device_learns_the_rescue_address(roster, set_up, rescue):
    texts = node_policies(set_up, roster, READY, last="spare", rescue=rescue)
    assert shared_rescue(set_up, texts, roster, READY) == rescue
    for node, text in zip(roster.nodes, texts, strict=True):
        assert built_in_name(set_up, node, text, roster, READY, rescue)
        assert len(profile_of_text(text).rescue_scripts) == bool(rescue)


def test_a_rescue_address_that_is_not_shown_makes_the_policy_custom(roster):
    texts = node_policies("solo", roster, READY, last="spare", rescue=RESCUE)
    assert not built_in_name("solo", roster.nodes[0], texts[0], roster, READY)
    for second in (texts[1].replace(RESCUE, OTHER), texts[1].replace("5_000_000sat", "1btc")):
        assert shared_rescue("solo", (texts[0], second, texts[2]), roster, READY) == ""


def test_a_rescue_address_cannot_add_rules(roster):
    with pytest.raises(ValueError, match="plain Bitcoin address"):
        ready_policy(READY["solo"], "home", roster, f"{RESCUE}\nevil_nodes: 0")


def test_a_first_device_cannot_pass_off_a_replaced_policy_as_ready(roster):
    text = ready_policy(EARLIER_POLICIES["solo"], "home", roster)
    assert not built_in_name("solo", roster.nodes[0], text, roster, READY)


@pytest.mark.parametrize("offline", [(), ("home",)])
def test_a_couples_policies_name_both_partners_and_never_the_spare(roster, offline):
    for text in node_policies("couple", roster, READY, last="home", offline=offline):
        profile = profile_of_text(text)
        assert profile.awaited_roles == set(profile.change.nodes) == {"phone", "spare"}


@pytest.mark.parametrize(
    ("name", "partners"),
    [
        ("couple-spare", ["home"]),
        ("couple-spare", ["home", "spare"]),
        ("couple-spare", ["home", "nobody"]),
        ("couple", ["home", "phone"]),
    ],
)
def test_a_couples_policy_that_leaves_a_partner_out_is_custom(roster, name, partners):
    text = ready_policy(READY[name], "spare", roster, partners=partners)
    assert not built_in_name("couple", roster.nodes[2], text, roster, READY)
