"""What the phone's Python does for the Android app: the seed phrase on mainnet, a new key, and the bell's ticket."""

from asyncio import run
from contextlib import closing
from types import SimpleNamespace

import pytest
from worlds.mainnet import Mainnet
from worlds.members import DAY_MS
from worlds.nodes import OPEN, NodeWorld
from worlds.pairings import raises_code
from worlds.phone_owner import READY
from worlds.seated_phone import SECRET, InvitedHost, JoinedPhone, MemoryHost, take_seat

from cluster.errors import ConfigError, PeerError, StateError, WrongPassphrase
from cluster.features.pairing.protocol.admission.messages import Seat
from cluster.features.pairing.protocol.admission.vacancies import NodeVacancy, Place
from cluster.features.pairing.protocol.gateway import DONE
from cluster.features.pairing.protocol.invitation import Invitation
from cluster.features.pairing.protocol.mainnet import ACKNOWLEDGEMENT
from cluster.features.pairing.signer import starting_policy
from cluster.features.phone.device.phone import Phone
from cluster.protocol.keys.seed import Seed
from cluster.protocol.members.nodes import Exit
from cluster.protocol.wallets.origin import origin_of
from cluster.signer.judge.profiles import Texts

PINNED = f"#j={Invitation('1' * 50 + '.coord:1', bytes(16))}"
UNPINNED = f"#j={InvitedHost.invitation}"
LOST = b"l" * 32
"""The secret of a key that Android has deleted."""


class Invited:
    """A phone with a new key, which is invited to replace node1."""

    def __init__(self, kind=NodeWorld, secret=SECRET):
        world = self.world = kind(OPEN)
        network = world.roster.network
        self.wallet = world.make_wallet()
        world.settle()
        world.stop("node1")
        seat = Seat("node", "node1", ("role1",), replaces=world.key("node1"))
        place = Place((seat,), (starting_policy(Texts(OPEN.replace("regtest", network)), network),))
        vacancy = NodeVacancy((place,), (origin_of(self.wallet),), {world.key("node1"): Exit.LOST})
        self.host = InvitedHost(world, vacancy)
        run(self.reopen().acknowledge(ACKNOWLEDGEMENT))
        self.words = run(self.phone.create(secret, b"handle", "node1", "node"))["words"]

    def reopen(self):
        self.phone = Phone(self.host, self.host.records, self.host.things, READY)
        return self.phone

    def checks_paper(self):
        positions = run(self.phone.paper_positions())["positions"]
        run(self.phone.check_paper([self.words[position - 1] for position in positions], SECRET))

    def joins(self):
        codes = run(self.phone.admit(UNPINNED, SECRET))
        take_seat(self.host, "new1")
        code = " ".join(self.host.inviter.step(0).own_code)
        assert self.host.inviter.enter_code(" ".join(codes["own"]))
        run(self.phone.admit_code(code, SECRET))
        run(self.phone.admit_terms(accept_unreviewed=False))
        self.world.vote(self.host.change, "node2")
        self.world.wait(3 * DAY_MS)
        assert run(self.phone.admitted())["admitted"]

    def opens(self):
        phone = JoinedPhone(self.host, "new1")
        phone.open()
        self.world.settle(12_000)
        return closing(phone)


def test_the_app_is_admitted_on_mainnet_only_after_the_check_of_its_seed_phrase():
    new = Invited(Mainnet)
    run(new.phone.dismiss_paper())
    with raises_code(StateError, "seed-phrase-unchecked"):
        run(new.reopen().admit(PINNED, SECRET))
    new.checks_paper()
    assert run(new.phone.admit(PINNED, SECRET))["own"]


def test_nor_does_it_pair_before(monkeypatch):
    new = Invited()
    monkeypatch.setattr(
        "cluster.features.phone.device.joining.setup.present", lambda _: SimpleNamespace(network="mainnet")
    )
    with raises_code(StateError, "seed-phrase-unchecked"):
        run(new.phone.sit(PINNED, SECRET))
    assert new.phone.state()["door"] == ""


@pytest.mark.parametrize(("kind", "link"), [(Mainnet, UNPINNED), (NodeWorld, PINNED)])
def test_the_web_page_and_a_test_network_can_put_the_check_off(kind, link):
    assert run(Invited(kind).phone.admit(link, SECRET))["own"]


def test_only_its_own_seed_phrase_gives_a_phone_a_new_key():
    new = Invited(secret=LOST)
    stored = dict(new.host.things)
    for secret in (None, SECRET):
        with raises_code(ConfigError, "wrong-seed"):
            run(new.phone.rewrap(" ".join(Seed(bytes(32)).words()), b"new", secret))
    run(new.phone.rewrap(" ".join(new.words), b"", None))
    assert new.host.things == stored

    run(new.phone.rewrap(" ".join(new.words), b"new", SECRET))
    assert new.reopen().state().items() >= {"passkey": b"new", "paper": "written"}.items()
    with raises_code(WrongPassphrase, "wrong-passkey"):
        run(new.phone.admit(UNPINNED, LOST))
    assert run(new.phone.admit(UNPINNED, SECRET))["own"]


def test_a_key_from_an_earlier_release_takes_no_seed_phrase():
    new = Invited()
    del new.host.things["seed-hash"]
    with raises_code(StateError, "key-exists"):
        run(new.reopen().rewrap(" ".join(new.words), b"new", SECRET))


def test_a_member_with_a_new_key_keeps_its_records_and_does_not_count_as_restored():
    new = Invited()
    new.joins()
    words = " ".join(new.words)
    with new.opens() as phone:
        phone.signs_with(new.wallet, "node2")
        phone.does(phone.phone.keep())
        records, parcel = list(new.host.records), new.host.parcel
    run(new.reopen().rewrap(words, b"new", SECRET))
    assert new.host.records == records
    with new.opens() as phone:
        assert not phone.asks("members")["needs_new_words"]
        assert phone.signs_with(new.wallet) == {"node0", "new1"}

    host = MemoryHost(new.world)
    host.parcel = parcel
    restored = Phone(host, [], {}, READY)
    run(restored.recover(f"#r=coord:1/{'0' * 32}", "", words, b"handle", LOST))
    run(restored.rewrap(words, b"new", SECRET))
    assert restored.state()["passkey"] == b"new"


def test_the_bells_ticket_comes_with_its_address_and_has_sixteen_bytes():
    new = Invited()
    new.joins()
    with new.opens() as phone:
        with raises_code(PeerError, "first-device-unreachable"):  # as a gateway without that path
            phone.does(phone.phone.bell())
        replies = [b"\xab" * 16, b"", b"\xab" * 17]

        async def call(where, path, message, *, greets):
            assert (path, message, greets) == ("/bell", b"", True)
            return DONE + replies.pop(0)

        new.host.call = call
        assert phone.does(phone.phone.bell()) == {"where": "coord:1", "ticket": "ab" * 16}
        while replies:
            with raises_code(PeerError, "malformed-reply"):
                phone.does(phone.phone.bell())
