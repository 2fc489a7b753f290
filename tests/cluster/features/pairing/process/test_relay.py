# tier: ci
"""A coordinator relays an invitation for as long as its inviter's command runs, and lets it do nothing else."""

from __future__ import annotations

import os
from contextlib import ExitStack, closing

import pytest
from worlds.lnd import until
from worlds.members import MemberWorld

from cluster.errors import UsageError
from cluster.features.pairing.process.relay import IDLE_S, Relay, RelayingLinks
from cluster.features.pairing.protocol.admission.invitation import (
    CoordinatorAddress,
    MemberInvitation,
    guest_key,
)
from cluster.features.pairing.protocol.admission.inviter import INVITATION_MS
from cluster.features.pairing.protocol.admission.messages import MAX_NEWCOMER_BYTES
from cluster.features.pairing.protocol.admission.vacancies import MAX_PLACES
from cluster.features.pairing.protocol.gateway import PairingSeal
from cluster.features.pairing.protocol.invitation import Invitation
from cluster.io.transport import CoordinatorEndpoint, NodeEndpoint
from cluster.io.transport.connector import LinkState
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.unsigned import UNSIGNED, Invite, Relayed

ANN, BEN = b"a" * 32, b"b" * 32
INVITE = Invite(b"s" * 16, b"i" * 32)
GUEST = guest_key(INVITE.secret).public


class Clock:
    now_s = 0.0

    def __call__(self) -> float:
        return self.now_s


def opened(clock: Clock | None = None) -> Relay:
    relay = Relay(clock or Clock())
    relay.open(ANN, INVITE, frozenset())
    return relay


def keys(relay: Relay) -> set[bytes]:
    return relay.keys(lambda inviter: True)


def test_each_side_gets_the_newest_message_of_the_other():
    relay = opened()
    assert relay.answer(INVITE.inviter_key, b"welcome") == b""
    assert relay.answer(GUEST, b"keys") == relay.answer(GUEST, b"") == b"welcome"
    relay.answer(GUEST, bytes(MAX_NEWCOMER_BYTES + 1))
    assert relay.answer(INVITE.inviter_key, b"plan") == b"keys"
    assert relay.answer(b"x" * 32, b"keys") is None


def test_two_devices_with_one_invitation_both_hear_the_inviter(monkeypatch):
    """They share a key, and so its rate limit. The second must still learn that the invitation has been used."""
    world, relay = MemberWorld(""), Relay(Clock())
    relay.open(world.key("node0"), INVITE, frozenset())
    with ExitStack() as stack:
        endpoint = stack.enter_context(closing(CoordinatorEndpoint("tcp://127.0.0.1:*", os.urandom(32), {})))
        links = RelayingLinks(endpoint, world.roster_store_on_disk("coord"), relay)
        links.receive()
        where = (endpoint.address, endpoint.public_key, guest_key(INVITE.secret).secret)
        devices = [stack.enter_context(closing(NodeEndpoint(*where))) for _ in range(2)]
        for count, device in enumerate(devices, 1):
            until("it connects", lambda device=device: device.state is LinkState.CONNECTED)
            device.send(encode(Relayed(b"")), UNSIGNED)
            until("it is heard", lambda count=count: links.receive() or endpoint.counters.received == count)
            monkeypatch.setattr("cluster.features.pairing.process.relay.PAUSE_S", 1e9)
        until("the first gets its reply", devices[0].receive)
        monkeypatch.setattr("cluster.features.pairing.process.relay.PAUSE_S", 0)
        devices[0].send(encode(Relayed(b"")), UNSIGNED)
        until("the second gets a reply", lambda: links.receive() or devices[1].receive())


def test_a_phone_reaches_the_inviter_only_with_the_secret():
    relay, seal = opened(), PairingSeal(INVITE.secret)
    relay.answer(INVITE.inviter_key, b"welcome")
    assert relay.answer_phone(PairingSeal(b"t" * 16).question(b"other", bytes(24))) is None
    assert seal.read_answer(relay.answer_phone(seal.question(b"keys", bytes(24)))) == b"welcome"
    assert relay.answer(INVITE.inviter_key, b"welcome") == b"keys"


def test_only_the_inviter_keeps_an_invitation_open_and_not_for_ever():
    relay = opened(clock := Clock())
    clock.now_s = IDLE_S - 1
    relay.answer(GUEST, b"keys")
    assert keys(relay) == {GUEST, INVITE.inviter_key}
    clock.now_s = IDLE_S
    assert not keys(relay)
    relay = opened(clock := Clock())
    clock.now_s = INVITATION_MS / 1000 + IDLE_S
    relay.answer(INVITE.inviter_key, b"welcome")
    assert not keys(relay)


def test_an_invitation_ends_with_its_inviters_membership():
    assert not opened().keys(lambda inviter: inviter != ANN)


def test_an_inviter_has_one_invitation_and_cannot_take_a_key_that_is_in_use():
    relay = opened()
    relay.open(BEN, Invite(b"t" * 16, GUEST), frozenset())
    relay.open(BEN, Invite(b"t" * 16, ANN), frozenset({ANN}))
    assert keys(relay) == {GUEST, INVITE.inviter_key}
    relay.open(ANN, Invite(b"u" * 16, b"j" * 32), frozenset())
    assert keys(relay) == {guest_key(b"u" * 16).public, b"j" * 32}


def test_the_two_kinds_of_invitation_are_told_apart_and_typos_are_caught():
    plain = Invitation("127.0.0.1:7711", INVITE.secret)
    invitation, address = MemberInvitation(plain, ANN), CoordinatorAddress("tcp://localhost:7711", ANN)
    assert MemberInvitation.read(f"`assent join {invitation}`.") == invitation
    assert MemberInvitation.read(str(plain)) is None
    assert CoordinatorAddress.read(str(address)) == address
    with pytest.raises(UsageError, match="84 characters"):
        Invitation.read(str(invitation))
    for damaged in (str(invitation)[:-1], str(invitation).replace("mfqw", "mfqx", 1)):
        with pytest.raises(UsageError) as error:
            MemberInvitation.read(damaged)
        assert error.value.code == "invitation-checksum"


def test_an_inviter_of_nodes_has_several_invitations_but_crowds_out_only_its_own():
    relay = opened()
    further = [Invite(bytes([n]) * 16, bytes([n]) * 32, True) for n in range(MAX_PLACES + 1)]
    for invite in further:
        relay.open(BEN, invite, frozenset())
    is_open = [invite.inviter_key in keys(relay) for invite in (INVITE, *further)]
    assert is_open == [True, False, *[True] * MAX_PLACES]
