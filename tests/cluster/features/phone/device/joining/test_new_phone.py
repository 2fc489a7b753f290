# tier: all
"""A new phone takes a lost node's place, and is recovered from its words and its parcel afterwards."""

import asyncio
from contextlib import closing, suppress

import pytest
from worlds.mainnet import Mainnet
from worlds.members import DAY_MS
from worlds.nodes import OPEN, NodeWorld
from worlds.pairings import raises_code
from worlds.phone_owner import READY
from worlds.seated_phone import SECRET, InvitedHost, JoinedPhone, MemoryHost, take_seat
from worlds.world import Seat as WorldSeat

from assent.cli.commands import run
from cluster.admin.status.node_facts import backup_file_of
from cluster.errors import ClusterError, PeerError, Refused, StateError, WrongPassphrase
from cluster.features.pairing.protocol.admission.inviter import Inviter
from cluster.features.pairing.protocol.admission.messages import Seat
from cluster.features.pairing.protocol.admission.vacancies import NodeVacancy, Place, Vacancy
from cluster.features.pairing.protocol.gateway import GatewayLink
from cluster.features.pairing.protocol.mainnet import ACKNOWLEDGEMENT
from cluster.features.pairing.protocol.progress import PROGRESS_VERSION, Progress
from cluster.features.pairing.signer import starting_policy
from cluster.features.phone.device.joining.pairing import JOINING
from cluster.features.phone.device.phone import Phone
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.protocol.keys.seed import Seed
from cluster.protocol.members.nodes import Exit
from cluster.protocol.messages.codec import encode
from cluster.protocol.wallets.origin import origin_of
from cluster.signer.judge.profiles import Texts
from cluster.signer.node.vault import Vault

LINK = f"#j={InvitedHost.invitation}"


class Newcomer:
    """The phone that is invited to replace node1, up to the comparison of codes."""

    def __init__(self, kind=NodeWorld):
        world = self.world = kind(OPEN)
        network = world.roster.network
        self.wallet = world.make_wallet()
        world.settle()
        world.stop("node1")
        seat = Seat("node", "node1", ("role1",), replaces=world.key("node1"))
        place = Place((seat,), (starting_policy(Texts(OPEN.replace("regtest", network)), network),))
        vacancy = NodeVacancy((place,), (origin_of(self.wallet),), {world.key("node1"): Exit.LOST})
        self.host = InvitedHost(world, vacancy)
        self.phone = Phone(self.host, [], {}, READY)
        assert asyncio.run(self.phone.look(LINK))["offer"]["kind"] == "node"
        if network == "mainnet":
            asyncio.run(self.phone.acknowledge(ACKNOWLEDGEMENT))
        self.words = " ".join(asyncio.run(self.phone.create(SECRET, b"passkey", "node1", "node"))["words"])
        self.codes = asyncio.run(self.phone.admit(LINK, SECRET))
        take_seat(self.host, "new1")

    def compares(self):
        """Type both codes, and return the terms."""
        code = " ".join(self.host.inviter.step(0).own_code)
        assert self.host.inviter.enter_code(" ".join(self.codes["own"]))
        return asyncio.run(self.phone.admit_code(code, SECRET))["terms"]

    def waits(self):
        """Accept the terms, close the page for three days, and become a member."""
        asyncio.run(self.phone.admit_terms(accept_unreviewed=False))
        self.phone = Phone(self.host, self.host.records, self.host.things, READY)
        waiting = asyncio.run(self.phone.admitted())
        assert not waiting["admitted"] and waiting["nodes"]["limit"]
        self.gets_admitted()

    def gets_admitted(self):
        self.world.vote(self.host.change, "node2")
        self.world.wait(3 * DAY_MS)
        assert asyncio.run(self.phone.admitted())["admitted"]

    def opens(self, host=None):
        phone = JoinedPhone(host or self.host, "new1")
        phone.open()
        self.world.settle(12_000)
        return closing(phone)

    def recovered(self, *, over_a_key=False):
        """Return the storage of another phone, after a recovery from the words and the parcel."""
        self.world.stop("new1")
        host = MemoryHost(self.world)
        host.parcel, link = (
            self.host.parcel,
            str(GatewayLink("http://localhost/", "coord:1", None, bytes(16))),
        )
        phone = Phone(host, [], {}, READY)
        if over_a_key:
            asyncio.run(phone.create(SECRET, b"unused", "other", "node"))
            asyncio.run(phone.journal.commit(things={JOINING: encode(Progress(PROGRESS_VERSION))}))
        asyncio.run(phone.recover(link, "", self.words, b"other", SECRET))
        return host


@pytest.fixture
def new():
    return Newcomer()


def test_a_new_phone_joins_as_a_node_and_signs_for_the_same_wallet(new):
    terms = new.compares()
    [key], [policy] = terms["nodes"]["keys"], terms["policies"]
    assert (key["t_after"], key["after"]) == (2, ("node0", "node1", "node2")) and terms["nodes"]["limit"]
    assert policy["sentences"] and "text" not in policy and policy["lines"] and not new.host.change
    assert policy["wallet"] == ""
    new.waits()
    with new.opens() as phone:
        assert new.world.is_final("node0", new.wallet) and not phone.is_unlocked
        assert [wallet["stage"] for wallet in phone.asks("status")["wallets"]] == ["complete"]
        assert not phone.asks("members")["needs_new_words"]
        assert phone.signs_with(new.wallet, "node2") == {"node0", "new1"}


def test_terms_cannot_be_accepted_unseen_or_without_the_acknowledgement_of_mainnet():
    new = Newcomer(Mainnet)
    with raises_code(StateError, "not-pairing"):
        asyncio.run(new.phone.admit_terms(accept_unreviewed=True))
    assert new.compares()["nodes"]["unreviewed"]
    with raises_code(Refused, "unreviewed-protocol"):
        asyncio.run(new.phone.admit_terms(accept_unreviewed=False))
    assert not new.host.change
    asyncio.run(new.phone.admit_terms(accept_unreviewed=True))
    assert new.host.change


def test_declined_terms_propose_nothing(new):
    new.compares()
    asyncio.run(new.phone.differ())
    assert new.host.inviter.step(0).error.code == "admission-rejected" and not new.host.change


@pytest.mark.parametrize("is_parcel_old", [False, True])
def test_a_recovered_phone_has_its_current_share_and_needs_new_words_for_another(new, is_parcel_old):
    world = new.world
    new.compares()
    new.waits()
    with new.opens() as phone:
        phone.does(phone.phone.keep())
        world.change_nodes(world.node_edits("node0"), OPEN, "node0", "node2")
        phone.open()
        world.settle(6_000)
        phone.asks("deal", proven=True)
        assert world.is_final("node0", new.wallet)
        if not is_parcel_old:
            phone.does(phone.phone.keep())
    with new.opens(new.recovered()) as phone:
        shown = phone.asks("members")
        assert shown["needs_new_words"] and shown["resharings"][0]["share_epoch"] == 3
        assert phone.signs_with(new.wallet, "node2") == {"node0", "new1"}


def test_a_new_policy_is_uploaded_on_any_screen_and_a_restored_one_waits_for_its_owner(new):
    new.compares()
    new.waits()
    with new.opens() as phone:
        phone.does(phone.phone.keep_if_due())
        assert phone.phone.state()["restored_policy"] is None
        changed_ms = new.world.now.wall_ms
        lower = phone.asks("set-policy", text=f"{OPEN}\nreceive_only: true\n", wallet="", proven=True)
        phone.does(phone.phone.keep_if_due())
    with new.opens(new.recovered()) as phone:
        assert [policy["digest"] for policy in phone.asks("status")["policies"]] == [lower["digest"]]
        assert phone.phone.state()["restored_policy"]["changed_ms"] >= changed_ms
        with pytest.raises(WrongPassphrase):
            phone.does(phone.phone.confirm_policy(bytes([1]) * 32))
        phone.open()
        assert phone.phone.state()["restored_policy"]
        phone.does(phone.phone.confirm_policy(SECRET))
        assert phone.phone.state()["restored_policy"] is None


def test_a_failed_upload_is_shown_and_tried_again(new, monkeypatch):
    async def unreachable(*_, **__):
        raise PeerError("nobody answers", code="first-device-unreachable")

    new.compares()
    new.waits()
    with new.opens() as phone:
        with monkeypatch.context() as patch:
            patch.setattr(new.host, "call", unreachable)
            phone.does(phone.phone.keep_if_due())
        with raises_code(PeerError, "first-device-unreachable"):
            phone.does(phone.phone.check_kept())
        new.world.settle(20_000)
        phone.does(phone.phone.keep_if_due())
        assert phone.does(phone.phone.check_kept()) == {} and new.host.parcel


def test_a_phones_seed_phrase_gives_its_share_to_a_computer(new, tmp_path):
    world = new.world
    new.compares()
    new.waits()
    with new.opens():
        assert world.is_final("node0", new.wallet)
    world.stop("new1")
    node, judge = world.node("node0"), world.watch.judges["node0"].inner
    backup = backup_file_of(node, judge, encode(world.roster), node.keygen.plan_of(new.wallet.wallet_id))
    command = ["recover", "--name", "node1", "--yes", "--kdf-memory", "19", "--datadir", str(tmp_path / "pc")]
    for option, text in (("backup", backup.file), ("words-file", new.words), ("passphrase-file", "horse")):
        (tmp_path / option).touch(0o600)
        (tmp_path / option).write_text(text)
        command += [f"--{option}", str(tmp_path / option)]
    assert run(command) == 0

    keys = Seed.from_words(new.words).keys("regtest")
    with opened(DataDir(tmp_path / "pc", "regtest")) as party:
        world.seats["new1"] = WorldSeat("new1", keys.identity(), disk=list(party.records))
    new_vault = world.new_vault
    world.new_vault = lambda seat: (
        Vault(keys.secrets, keys.sealing_key()) if seat == "new1" else new_vault(seat)
    )
    world.node_names, world.vouched = (*world.node_names, "new1"), False
    world.restart("new1")
    world.adopt("new1", OPEN)
    world.settle(20_000)
    assert world.signers(new.wallet, "node2") == {"node0", "new1"}


def test_a_phone_that_is_recovered_before_it_had_a_wallet_certifies_nothing(new):
    new.compares()
    new.waits()
    new.world.stop("coord")
    with new.opens() as phone:
        phone.does(phone.phone.keep())
    host = new.recovered()
    new.world.restart("coord")
    with new.opens(host) as phone:
        [shown] = phone.asks("members")["resharings"]
        assert (shown["hold"], shown["not_certified"]) == ("forgot", ("node1",))


def test_an_abandoned_second_invitation_leaves_a_waiting_phone_as_it_was(new):
    new.compares()
    asyncio.run(new.phone.admit_terms(accept_unreviewed=False))
    new.world.vote(new.host.change, "node0", yes=False)
    before, roster_store = new.phone.state(), new.world.roster_store_on_disk("node0")
    other = Vacancy((Seat("person", "cara"),))
    new.host.inviter = Inviter(
        roster_store, other, InvitedHost.invitation.meeting, bytes(32), new.world.now.wall_ms
    )
    own = asyncio.run(new.phone.admit(LINK, SECRET))["own"]
    assert new.phone.state() == before
    code = " ".join(new.host.inviter.step(0).own_code)
    assert new.host.inviter.enter_code(" ".join(own))
    asyncio.run(new.phone.admit_code(code, SECRET))
    assert (new.phone.state()["role"], new.phone.state()["name"]) == ("person", "cara")


def test_a_skipped_seed_phrase_is_shown_again_only_with_the_passkey_and_a_used_key_is_not_replaced(new):
    assert new.phone.state()["unused"]
    assert " ".join(asyncio.run(new.phone.words(SECRET))["words"]) == new.words
    with pytest.raises(WrongPassphrase):
        asyncio.run(new.phone.words(bytes([1]) * 32))
    new.compares()
    for go_on in (lambda: asyncio.run(new.phone.admit_terms(accept_unreviewed=False)), new.gets_admitted):
        go_on()
        assert not new.phone.state()["unused"]
        assert new.phone.state()["paper"] == "skipped"
        assert " ".join(asyncio.run(new.phone.words(SECRET))["words"]) == new.words
        with raises_code(StateError, "key-exists"):
            asyncio.run(new.phone.recover("", "{}", new.words, b"other", SECRET))


@pytest.mark.parametrize(("by_words", "paper"), [(True, "written"), (False, "unknown")])
def test_a_restored_phone_never_shows_its_seed_phrase_even_in_place_of_a_skipped_one(new, by_words, paper):
    new.compares()
    new.waits()
    with new.opens() as phone:
        phone.does(phone.phone.keep())
    new.words = new.words if by_words else ""
    host = new.recovered(over_a_key=True)
    phone = Phone(host, host.records, host.things, READY)
    assert phone.state()["paper"] == paper
    with raises_code(StateError, "key-exists"):
        asyncio.run(phone.words(SECRET))


def test_a_waiting_phone_joins_no_new_wallet_until_its_owner_gives_up(new):
    new.compares()
    asyncio.run(new.phone.admit_terms(accept_unreviewed=False))
    before = new.phone.state()
    assert asyncio.run(new.phone.admitted())["is_proposed"]
    with raises_code(StateError, "key-exists"):
        asyncio.run(new.phone.sit(LINK, SECRET, "other"))
    with pytest.raises(WrongPassphrase):
        asyncio.run(new.phone.give_up(bytes([1]) * 32))
    assert new.phone.state() == before
    asyncio.run(new.phone.give_up(SECRET))
    assert not new.phone.state()["admission"] and not new.phone.state()["unused"]


def test_a_phone_says_that_an_interrupted_admission_may_not_be_proposed(new):
    async def closed(*_):
        raise asyncio.CancelledError

    new.compares()
    new.host.ask_table = closed
    with pytest.raises(asyncio.CancelledError):
        asyncio.run(new.phone.admit_terms(accept_unreviewed=False))
    assert not asyncio.run(new.phone.admitted())["is_proposed"]


def test_a_lost_phone_is_restored_in_place_of_an_unused_key(new):
    new.compares()
    new.waits()
    with new.opens() as phone:
        phone.does(phone.phone.keep())
    with new.opens(new.recovered(over_a_key=True)) as phone:
        assert (phone.phone.state()["stage"], phone.phone.state()["name"]) == ("member", "node1")
        assert [wallet["stage"] for wallet in phone.asks("status")["wallets"]] == ["complete"]


@pytest.mark.parametrize("act", ["admit", "sit"])
def test_no_phone_is_restored_where_a_joining_may_still_be_running(new, act):
    lost = Newcomer()
    lost.compares()
    lost.waits()
    with lost.opens() as phone:
        phone.does(phone.phone.keep())
    new.host.parcel, link = (
        lost.host.parcel,
        str(GatewayLink("http://localhost/", "coord:1", None, bytes(16))),
    )
    phone, fetch = Phone(new.host, new.host.records, new.host.things, READY), new.host.call

    async def fetch_while_joining(*arguments, **options):
        with suppress(ClusterError):
            await getattr(phone, act)(LINK, SECRET)
        return await fetch(*arguments, **options)

    new.host.call = fetch_while_joining
    with pytest.raises(StateError, match="open it again"):
        asyncio.run(phone.recover(link, "", lost.words, b"other", SECRET))
    new.host.call = fetch
    reloaded = Phone(new.host, new.host.records, new.host.things, READY)
    asyncio.run(reloaded.recover(link, "", lost.words, b"other", SECRET))
    with pytest.raises(StateError, match="a member already"):
        asyncio.run(getattr(reloaded, act)(LINK, SECRET))


@pytest.mark.parametrize(
    "act", [lambda phone: phone.give_up(SECRET), lambda phone: phone.admit(LINK, SECRET)]
)
def test_a_phone_whose_change_was_made_while_it_was_closed_takes_its_place_first(new, act):
    new.compares()
    asyncio.run(new.phone.admit_terms(accept_unreviewed=False))
    new.world.vote(new.host.change, "node2")
    new.world.wait(3 * DAY_MS)
    with pytest.raises(StateError, match="a member already"):
        asyncio.run(act(new.phone))
    assert new.phone.state()["stage"] == "member"
