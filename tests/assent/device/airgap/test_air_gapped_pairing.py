# tier: all
"""An air-gapped signer pairs in three round trips, opens for one plan, and loses nothing to a wrong bundle."""

import dataclasses
import os
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from msgspec.structs import replace
from worlds.pairings import READY, fresh_invitation, meet, party, raises_code, seat, table

from assent._device.airgap.answering import answer_bundle
from assent._device.airgap.entering import answer_invitation
from assent._device.joining import relay
from assent._device.joining.air_gapped import AnotherPairing, AnsweredBefore, EarlyCode, answer_pairing
from assent._device.joining.openings import StoredOpening, participant_file
from assent._device.members.new_device import EnterOptions
from cluster.errors import Misbehaviour, StateError, UsageError
from cluster.features.airgap.device.attend import RunOptions
from cluster.features.airgap.device.envelope import InvitationEnvelope, ServerEnvelope
from cluster.features.pairing.protocol.admission.messages import InviterMessage, Seat, Welcome
from cluster.features.pairing.protocol.keygen import PATIENCE_MS, Keygen, NodeView, Wait
from cluster.features.pairing.protocol.messages import ServerReply, read_device_message
from cluster.features.pairing.protocol.plan import Plan
from cluster.features.pairing.protocol.planning import RequestedWallet, make_plan
from cluster.features.pairing.protocol.releases import PROBE
from cluster.io.storage.datadir import DataDir
from cluster.process.party import unseal_seed
from cluster.protocol.messages.codec import decode, encode, seal_message
from cluster.protocol.messages.kinds import NO_ID, PROTOCOL_VERSION, Header, Kind
from cluster.protocol.messages.release import RELEASE
from cluster.protocol.messages.spending.offline import Bundle


def unlock(datadir):
    return b"passphrase", unseal_seed(datadir, b"passphrase")


class SetUp:
    """A pairing of home, phone and the signer whose data is in `root`."""

    def __init__(self, root):
        invitation, wish = fresh_invitation(), RequestedWallet("solo", "savings", 2, ("offline",))
        self.online = self.home, self.phone = seat(invitation, "home"), seat(invitation, "phone")
        self.root, self.server, self.said, self.events = root, table(invitation, self.home), b"", []
        self.coordinator = party("coordinator", "home-coordinator", "tcp://127.0.0.1:7711")
        beside = self.coordinator.part, self.server.wanted.beside[1]
        self.server.wanted = dataclasses.replace(self.server.wanted, beside=beside)
        self.server.make = lambda parts, commitments: make_plan(
            wish,
            parts,
            self.server.wanted.beside,
            commitments,
            READY,
            cluster_id=os.urandom(32),
            wallet_id=os.urandom(32),
        )
        meet(self.server, *self.online)

    def bundle(self, **changes):
        self.server.receive(self.said or PROBE, 0)
        meet(self.server, *self.online)
        reply = replace(decode(self.server.receive(self.said or PROBE, 0), ServerReply), **changes)
        return ServerEnvelope(self.server.meeting, encode(reply))

    def reads(self, bundle):
        owner = SimpleNamespace(
            device_name=lambda suggestion: suggestion,
            new_passphrase=lambda: b"passphrase",
            record_seed_phrase=lambda name, words: None,
            unlock=unlock,
            review_plan=lambda review: True,
            confirmation_code=lambda name, is_retry: " ".join(getattr(self, name).own),
        )
        return answer_pairing(self.root, None, bundle, owner, self.events.append, 19, takes_name=True)

    def trips(self, count):
        for _ in range(count):
            self.said = self.reads(self.bundle()).message
        self.bundle()
        return read_device_message(self.said)[0]

    def all_approve(self):
        """Make three trips, without delivering the last answer."""
        self.trips(2)
        for device in self.online:
            device.agree()
        assert read_device_message(self.reads(self.bundle()).message)[0].kept

    def reads_coordinators_bundle(self):
        ids = self.home.read.roster.cluster_id, NO_ID, NO_ID, NO_ID
        parties = self.coordinator.part.identity, read_device_message(self.said)[1].identity
        header = Header(PROTOCOL_VERSION, Kind.BUNDLE, *ids, *parties, bytes(16), 1, 2_000)
        bundle = seal_message(header, Bundle(1_000, (), ()), self.coordinator.identity)
        datadir = DataDir.locate(self.root, "regtest")
        answer_bundle(
            datadir, lambda at: unlock(at)[1], bundle, RunOptions(), lambda *_: Mock(), self.events.append
        )


@pytest.fixture
def set_up(tmp_path):
    return SetUp(tmp_path / "signer")


@pytest.mark.parametrize("approving", [0, 1, 2])
def test_it_shows_its_code_with_the_plan_and_accepts_only_with_every_approval(set_up, approving):
    assert not set_up.trips(1).opening
    assert not set_up.trips(1).yes
    assert set_up.events[-1] == EarlyCode(
        set_up.home.words.common, dict(set_up.home.asked)["offline"], ("phone", "home")
    )
    for device in set_up.online[:approving]:
        device.agree()
    said = set_up.trips(1)
    assert said.yes and said.kept == (approving == 2)


def test_a_reply_that_was_stored_before_an_upgrade_still_binds_the_plan(set_up):
    set_up.trips(2)
    file = participant_file(DataDir.locate(set_up.root, "regtest"))
    stored = decode(file.read_bytes(), StoredOpening)
    heard = replace(decode(stored.heard, ServerReply), release=2)
    file.write_bytes(encode(replace(stored, heard=encode(heard))))
    assert set_up.trips(1).yes


def test_no_code_is_shown_for_a_wrong_opening_or_a_second_plan(set_up):
    set_up.trips(1)
    with raises_code(Misbehaviour, "opening-mismatch"):
        set_up.reads(set_up.bundle(openings=(b"x" * 32, bytes(32), set_up.phone.opening)))
    with raises_code(Misbehaviour, "plan-changed"):
        set_up.reads(set_up.bundle(plan=encode(replace(decode(set_up.server.plan, Plan), set_up="couple"))))
    with raises_code(UsageError, "other-pairing"):
        set_up.reads(replace(set_up.bundle(), meeting=os.urandom(32)))
    assert not any(isinstance(event, EarlyCode) for event in set_up.events)


@pytest.mark.parametrize("trips", [1, 2, 3])
def test_old_repeated_and_foreign_bundles_lose_nothing(set_up, tmp_path, trips):
    first, foreign = set_up.bundle(), SetUp(tmp_path / "other")
    set_up.trips(trips)
    assert set_up.reads(first).message == set_up.said
    set_up.reads(foreign.bundle())
    assert trips == 1 or {AnsweredBefore(), AnotherPairing()} <= set(set_up.events)
    set_up.reads(set_up.bundle(trouble="other-plan", plan=b""))
    foreign.trips(1)
    with raises_code(UsageError, "other-pairing"):
        set_up.reads(foreign.bundle())
    set_up.trips(3 - trips)
    for device in set_up.online:
        device.agree()
    assert set_up.trips(1).kept


def test_a_foreign_plan_creates_nothing(set_up, tmp_path):
    foreign = SetUp(tmp_path / "other")
    foreign.trips(1)
    with raises_code(UsageError, "other-pairing"):
        set_up.reads(foreign.bundle())
    assert not set_up.root.exists()


def test_a_new_set_up_gets_a_new_opening_and_no_earlier_approval(set_up):
    earlier, again = set_up.trips(3), SetUp(set_up.root)
    later = again.trips(2)
    assert later.opening not in {b"", earlier.opening} and not later.yes
    with raises_code(UsageError, "other-pairing"):
        set_up.reads(set_up.bundle())
    assert again.trips(1).yes


def test_a_set_up_that_ends_before_the_last_approval_arrives_leaves_the_signer_free(set_up):
    set_up.all_approve()
    again = SetUp(set_up.root)
    again.all_approve()
    with raises_code(UsageError, "invalid-bundle"):
        set_up.reads_coordinators_bundle()
    again.reads_coordinators_bundle()
    with raises_code(UsageError, "already-paired"):
        SetUp(set_up.root).trips(1)


def test_no_bundle_makes_it_enter_a_roster_without_every_approval(set_up):
    set_up.all_approve()
    again = SetUp(set_up.root)
    assert not again.trips(3).kept
    with raises_code(StateError, "no-roster"):
        again.reads_coordinators_bundle()


def test_an_old_or_foreign_bundle_does_not_undo_the_approvals(set_up):
    first = set_up.bundle()
    set_up.all_approve()
    SetUp(set_up.root).trips(1)
    assert read_device_message(set_up.reads(first).message)[0].kept
    set_up.reads_coordinators_bundle()


@pytest.mark.parametrize("trips", [1, 2])
def test_an_invitation_to_another_wallet_does_not_end_the_pairing(set_up, trips):
    set_up.trips(trips)
    welcome = Welcome("regtest", "home", (Seat("node", "offline", ("offline",)),), bytes(32), True)
    bundle = InvitationEnvelope(os.urandom(32), encode(InviterMessage(RELEASE, welcome)))
    answer_invitation(bundle, EnterOptions(set_up.root), SimpleNamespace(unlock=unlock), set_up.events.append)
    assert set_up.trips(3 - trips).yes


def test_the_answer_of_another_attempt_does_not_reach_the_server(set_up, tmp_path, monkeypatch):
    monkeypatch.setattr(relay, "_ask", lambda datadir, message: set_up.server.receive(message, 0))
    monkeypatch.setattr(relay, "_pairing_id", lambda datadir: set_up.server.meeting)
    monkeypatch.setattr(relay, "is_pairing", lambda datadir: True)
    home = SimpleNamespace(path=tmp_path)
    set_up.trips(2)
    relay.deliver(home, set_up.said)
    other = set_up.reads(set_up.bundle(trouble="other-plan", plan=b"")).message
    with raises_code(UsageError, "other-pairing"):
        relay.import_answer(home, other, set_up.events.append)
    assert not set_up.server.trouble


@pytest.mark.parametrize(("who", "name"), [("safe", "safe"), ("power-door", "offline"), ("home", "offline")])
def test_it_takes_its_name_from_the_bundle_unless_that_is_taken_or_like_a_code(set_up, who, name):
    assert set_up.reads(set_up.bundle(who=who)).name == name


def test_the_online_devices_wait_for_hours(set_up):
    set_up.trips(1)
    for device in set_up.online:
        keygen = Keygen(device.read)
        for now_ms in (0, 100 * PATIENCE_MS):
            assert isinstance(keygen.step(NodeView(frozenset(), {}), now_ms), Wait)
