# tier: all
"""A channel under `channels.forward` stays until its successor is listed, and its loss is reported."""

import pytest
from money.test_renewing_channels import WAITS, empty, theirs  # noqa: F401
from money.test_stuck_channels import findings, host_status
from msgspec.structs import replace
from worlds.channels import ADDRESS
from worlds.forwarding_host import OURS_MSAT, Forwarding, Router
from worlds.homely import PASS

from cluster.features.channels.protocol.members.forwards import ForwardTerms

CODE, OTHER_ID = "channel-forwarding", b"o" * 32


def allow(cluster, *ids):
    cluster.edit_policies = lambda edit: Forwarding.edit_policies(cluster, edit)
    Forwarding.allow(cluster, ids=[bytes.fromhex(key) for key in ids])


def about(cluster, channel_id):
    """Return the host's finding that starts with this channel, if any."""
    [health] = host_status(cluster).channels
    about_it = (it for it in health.findings if it.code == CODE and channel_id[:16] in it.text)
    return next(about_it, None)


@pytest.fixture
def user(theirs):  # noqa: F811
    allow(theirs.cluster, theirs.old, OTHER_ID.hex())
    return theirs


def test_a_renewal_keeps_a_listed_channel_until_its_successor_is_listed(user):
    cluster = user.cluster
    assert user.channel("list")["channels"][0]["is_forward_listed"] and "channels.forward" in user.listed()
    user.renew(fails=WAITS)
    assert "stays open until the policies also list the successor" in user.said
    user.peer_opens()
    pending = user.renew(fails=WAITS)
    assert f"add {pending['successor']} beside it" in pending["text"] and "6 confirmations" in pending["text"]
    new = user.confirm()
    assert f"add {new} beside it" in user.renew("--wait", "10s", fails=WAITS)["text"]
    assert user.phases() == ["open", "open"]
    assert about(cluster, user.old).severity == "info" and new in about(cluster, user.old).do

    allow(cluster, user.old, new, OTHER_ID.hex())
    assert about(cluster, user.old) is None
    assert user.renew()["old"]["closing_txid"] and f"assent channel hint {new[:12]}" in user.said
    assert about(cluster, user.old).severity == "info" and "remove it" in about(cluster, user.old).do


def test_a_renewal_keeps_a_listed_channel_while_the_successors_range_allows_nothing(user):
    cluster = user.cluster
    user.renew(fails=WAITS)
    assert "the successor has no balance of ours" in user.said
    user.peer_opens()
    new = user.confirm()
    old = f'"{user.old}": {{'
    cluster.edit_policies(lambda text: text.replace(old, f'"{new}": {{min: 0sat, max: 1sat}}, {old}'))
    assert f"list {new} with a range" in user.renew(fails=WAITS)["text"]
    assert "the successor has no balance of ours" in user.said and user.phases() == ["open", "open"]


def test_a_successor_that_we_fund_needs_no_warning_of_its_balance(user):
    user.channel("address", user.old, ADDRESS)
    user.renew("--funder", "us", fails=WAITS)
    assert "channels.forward lists the old one" in user.said and "no balance of ours" not in user.said


def test_a_range_allows_forwards_if_the_balance_can_rise_or_fall():
    world, ours = Router(), OURS_MSAT // 1_000
    for least, most, allows in ((ours, ours, False), (0, ours, True), (ours, 2 * ours, True)):
        world.allow(least, most)
        assert [bool(members) for _, members in world.status().forward_list] == [allows] * 2


def test_a_renewal_waits_while_a_member_is_off_and_too_few_list_the_successor(user):
    cluster = user.cluster
    user.renew(fails=WAITS)
    user.peer_opens()
    new = user.confirm()
    cluster.stop("node2")
    cluster.run(ms=60_000)
    allow(cluster, user.old, new)
    assert dict(cluster.status().forward_list)[bytes.fromhex(new)] == (0, 1)
    assert "start node2, and let the cooldown pass" in user.renew(fails=WAITS)["text"]
    assert user.phases() == ["open", "open"]


def test_a_close_warns_and_the_finding_names_a_successor_that_is_not_listed(user):
    cluster = user.cluster
    cluster.upload(1)
    user.peer_opens()
    new = user.confirm()
    user.printed("channel", "close", user.old, "--fee", "2sat/vB", "--wait", "0s", *PASS)
    assert "channels.forward lists it" in user.said
    for _ in range(2):  # while it closes, and afterwards
        finding = about(cluster, user.old)
        assert finding.severity == "warning" and f"list {new} under" in finding.do
        user.mine()
        user.skip(6)
        cluster.run(ms=2_000)
    assert "remove it" in about(cluster, OTHER_ID.hex()).do and findings(cluster)[CODE].severity == "warning"
    allow(cluster)
    assert CODE not in findings(cluster)


def test_a_listed_channel_that_will_close_by_itself_is_reported_early(user, monkeypatch):
    assert about(user.cluster, user.old) is None
    monkeypatch.setattr(
        "cluster.features.channels.protocol.clients.ability.book_outlook", lambda *_: "its book is low"
    )
    finding = about(user.cluster, user.old)
    assert finding.severity == "warning" and f"assent channel renew {user.old[:12]}" in finding.do


def test_one_member_lists_no_channel_and_an_absent_one_removes_none():
    world = Router(3, 4)

    def lists(members, ids):
        def tamper(member, order, reply):
            if order is not None or member not in members:
                return reply
            return replace(reply, forward_terms=ForwardTerms(tuple((key, 0, 1) for key in ids), 1, 1, 1))

        world.tamper = tamper
        world.run(ms=20_000)
        return {key for key, _ in world.status().forward_list}

    assert lists({0}, [OTHER_ID] * 4) == set(world.ids.values())
    assert lists({0, 1}, [OTHER_ID]) == set()
    world.stop("node3")
    assert lists({0}, []) == set(world.ids.values())
