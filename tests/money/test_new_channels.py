# tier: all
"""What the owner is told while a channel opens: a peer that lags, and one that uses up a book and never funds."""

import pytest
from money.test_renewing_channels import WAITS, empty, theirs  # noqa: F401
from money.test_stuck_channels import (
    findings,
    forgotten,
    host_status,
    mute,
    notified_beside_a_member,
    restored,
)
from worlds.bolt_peer import BoltPeer
from worlds.channel_members import HOST
from worlds.channels import ADDRESS, SATS
from worlds.homely import PASS

from assent._client.channels.status.health import health_of
from cluster.errors import PeerError, Refused, UsageError
from cluster.features.channels.protocol.clients.ability import LONG_BLOCKS, LONG_S, ability_of
from cluster.features.channels.protocol.clients.channel_facts import ChannelFacts
from cluster.features.channels.protocol.clients.lost_books import BOOK_LOST
from cluster.protocol.requests.service.channel_results import ChannelPhase
from lightning.duties import FUNDING_WAIT_BLOCKS
from lightning.wire import messages as wire


@pytest.fixture
def user(empty):  # noqa: F811
    empty.earn(empty.cluster.wallet, 600_000)
    return empty


def later(cluster, monkeypatch, *acts):
    """Do each act 10 s after the one before, while a command waits."""
    due, step = [(cluster.now.monotonic_ms + 10_000 * i, act) for i, act in enumerate(acts, 1)], cluster.step

    def stepping():
        step()
        if due and cluster.now.monotonic_ms >= due[0][0]:
            due.pop(0)[1]()

    monkeypatch.setattr(cluster, "step", stepping)


def withdraw(peer, accepted):
    peer.outbox.append(wire.Error(accepted.channel_id, b"funding canceled\x1b[2J"))


def accepting(user, wait="5m"):
    return "accept", "--call", f"{user.cluster.peer.node_id.hex()}@{ADDRESS}", "--bits", "9", "--wait", wait


def test_an_opening_waits_for_a_peer_that_sees_the_last_block_late(user, monkeypatch):
    cluster = user.cluster
    user.open()
    user.mine()
    user.skip(6)
    cluster.wait_for(ChannelPhase.OPEN)
    assert user.open()["condition"] == "not-resumed" and "--force" not in user.out + user.said
    later(cluster, monkeypatch, cluster.peer.confirm)
    assert user.channel(*user.opening("--fee", "2sat/vB", "--wait", "5m"))["condition"] == "ready"
    assert "--force" not in user.said


def test_accept_waits_until_the_peers_channel_works(user, monkeypatch):
    cluster = user.cluster
    offers = (lambda: cluster.peer.open(50_000)), (lambda: cluster.peer.open(SATS))
    later(cluster, monkeypatch, *offers, lambda: cluster.mine(6), lambda: cluster.peer.confirm())
    done = user.channel(*accepting(user))
    assert (done["channel"]["condition"], done["channel"]["sats"]) == ("ready", SATS)
    assert done["command"] in user.said and "declined an offer" in user.said and "--force" not in user.said
    assert user.channel(*accepting(user, "5s"), fails=WAITS)["error"]["code"] == "channel-waiting"
    user.channel("accept", "--off", "--wait", "1m", fails=UsageError.exit_code)


def halted(cluster):
    cluster.peer.outbox.append(wire.Error(cluster.peer.id, b"internal error"))


@pytest.mark.parametrize("fault", [forgotten, halted, mute, restored])
def test_force_is_advised_only_once_a_fault_has_lasted(user, monkeypatch, fault):
    monkeypatch.setattr("cluster.features.channels.host.status.accounts.UNANSWERED_MS", 2_000)
    user.cluster.peer = user.cluster.peer.sides[0]
    fault(user.cluster.accept())
    user.cluster.run(ms=8_000)
    [early] = host_status(user.cluster).channels[0].recent
    assert "--force" not in early.do + user.listed()
    user.skip(LONG_BLOCKS)
    user.cluster.run(ms=2_000)
    assert "--force" in findings(user.cluster)[early.code].do and "--force" in user.listed()


@pytest.mark.parametrize("lacks_members", [False, True])
def test_the_same_holds_for_a_peer_that_is_away(user, lacks_members):
    channel = user.cluster.accept().channel
    for stuck_s in (LONG_S - 1, LONG_S):
        away = ability_of(channel, ChannelFacts(lacks_members=lacks_members, stuck_s=stuck_s)).hindrances[-1]
        assert away.code == "peer-away" and ("--force" in away.do) == (stuck_s == LONG_S)


@pytest.mark.parametrize("way", ["withdraws", "disconnects", "never-broadcasts"])
def test_every_surface_tells_of_the_last_book_that_a_peer_has_used_up(user, monkeypatch, way):
    cluster = user.cluster
    cluster.connect()
    handlers = {
        "withdraws": ("_on_AcceptChannel", withdraw),
        "disconnects": ("_on_AcceptChannel", lambda *_: cluster.cut()),
        "never-broadcasts": ("_on_FundingSigned", lambda *_: None),
    }
    monkeypatch.setattr(BoltPeer, *handlers[way])
    cluster.peer.open(SATS)
    cluster.run(ms=2_000)
    if way == "never-broadcasts":
        assert BOOK_LOST not in findings(cluster)
        user.skip(FUNDING_WAIT_BLOCKS + 200)
        cluster.run(ms=6_000)
    assert [notice.code for notice in cluster.seats[HOST].told].count(BOOK_LOST) == 1
    cluster.restart(HOST)
    cluster.run(ms=6_000)

    listed = user.listed()
    finding = findings(cluster)[BOOK_LOST]
    assert finding.severity == "warning" and "assent channel accept" in finding.do
    assert finding in host_status(cluster).channels[0].findings
    assert BOOK_LOST in notified_beside_a_member(
        health_of(cluster.wallet, cluster.roster, cluster.status(), None)
    )
    assert user.channel("list")["offers"]["lost_book"] == f"{finding.text}; {finding.do}"
    assert finding.text in listed and "\x1b" not in listed

    if way == "withdraws":
        user.channel("accept", "--off")
    else:
        cluster.upload(1)
    assert BOOK_LOST not in findings(cluster) and not host_status(cluster).channels[0].findings
    assert "never funded (used up a book)" in user.listed()


def test_an_opening_of_ours_does_not_hide_the_lost_book(user, monkeypatch):
    cluster = user.cluster
    cluster.connect()
    monkeypatch.setattr(BoltPeer, "_on_AcceptChannel", withdraw)
    cluster.peer.open(SATS)
    cluster.run(ms=3_000)
    cluster.upload(1)
    user.open()
    assert not cluster.status().books and BOOK_LOST in findings(cluster)


def test_a_waiting_accept_ends_when_the_peer_withdraws(user, monkeypatch):
    monkeypatch.setattr(BoltPeer, "_on_AcceptChannel", withdraw)
    later(user.cluster, monkeypatch, lambda: user.cluster.peer.open(SATS))
    error = user.channel(*accepting(user), fails=Refused.exit_code)["error"]
    assert error["code"] == "channel-ended" and "used up a book" in error["text"]


def test_a_waiting_renewal_ends_when_the_peer_withdraws_and_a_repeat_deals_again(theirs, monkeypatch):  # noqa: F811
    cluster = theirs.cluster
    theirs.renew(fails=WAITS)
    with monkeypatch.context() as patch:
        patch.setattr(BoltPeer, "_on_AcceptChannel", withdraw)
        later(cluster, patch, lambda: cluster.peer.open(SATS))
        assert "used up the last book" in theirs.renew("--wait", "5m", fails=WAITS)["text"]
    assert "the peer's owner must run" in theirs.renew(fails=WAITS)["text"]
    theirs.peer_opens()
    assert theirs.confirm() == theirs.renew()["new"]["id"]


def test_an_opening_of_ours_says_that_the_peers_refusal_used_up_a_book(user, monkeypatch):
    def refuse(peer, offer):
        peer.outbox.append(wire.Error(offer.channel_id, b"declined (channel-no-book)"))

    monkeypatch.setattr(BoltPeer, "_on_OpenChannel", refuse)
    user.printed("channel", *user.opening("--fee", "2sat/vB", "--yes"), *PASS, fails=PeerError.exit_code)
    assert "a book is used up" in user.said and "its owner must run `assent channel accept`" in user.said
    assert BOOK_LOST not in findings(user.cluster)
