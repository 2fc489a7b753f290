"""A change of the roster reaches no further than its signers allowed, and leaves a cluster that works."""

import pytest
from msgspec.structs import replace
from worlds.changing import ChangingWorld
from worlds.forging import Forger
from worlds.members import DAY_MS, MemberWorld
from worlds.spends import STRANGER, payment

from cluster.admin.members.member_files import roster_store_copy, roster_store_of
from cluster.protocol.members import history as histories
from cluster.protocol.members import quorum
from cluster.protocol.members.copies import copied_links, verified_history
from cluster.protocol.members.exchange import Offer, accept, catalogue, everything
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Edits
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.members import WalletProof
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.journal import WalletRecord
from cluster.protocol.records.members import LinkRecord
from cluster.protocol.requests.bad_request import NOT_A_MEMBER
from cluster.protocol.roster.roster import RosterError

POLICY = """\
schema: 1
name: company
network: regtest
limits: {amount: {sent: unlimited}, velocity: unlimited}
tiers: [{name: all, when: {pays_only: anyone}, then: {ask: {people: {treasurer: 1}}}}]
change: {people: {treasurer: 1}, cooldown: 48h}
"""


class Company(MemberWorld):
    clients = ("client", "clerk")

    def __init__(self, t=2, n=3, **options):
        super().__init__(POLICY, t, n, people=dict.fromkeys(("ann", "ben"), ("treasurer",)), **options)

    def force(self, edits, *signers):
        """Give every running node and coordinator a link that these nodes have signed."""
        forger = Forger(self, signers)
        link = forger.link(forger.proposal(signers[0], edits), self.roster_store("node0").history.current)
        for name in self.node_names:
            forger.deliver(name, [link])
        self.settle(6_000)

    def complaints(self):
        return [record for seat in self.seats.values() for record in seat.disk if record.kind == "complaint"]


class Links:
    """The board of a node with a 4-of-5 wallet, where three signatures make a link."""

    def __init__(self):
        self.world = Company(4, 5, coordinators=("coord", "second"))
        self.roster_store, self.cold = (
            RosterStore(self.world.roster, self.world.key("node4")),
            self.world.charter(),
        )
        self.roster_store.apply(WalletRecord(0, encode(self.cold), b""))
        self.first = self.roster_store.history.current

    def add(self, edits, signatures, parent=None):
        history, forger = self.roster_store.history, Forger(self.world, self.world.node_names[:signatures])
        link = forger.link(forger.proposal("node0", edits), parent or history.current)
        self.roster_store.apply(LinkRecord(0, history.verified(link)))
        return history.epochs[histories.id_of(link)]

    def counts(self, seat):
        return self.roster_store.roster.standing(self.world.key(seat), self.cold.wallet_id).may_act


@pytest.fixture
def links():
    return Links()


# Links and rivals.


def test_a_rival_cannot_give_an_admitted_key_other_powers(links):
    till = links.world.newcomer("till", "viewer")
    links.add(Edits((till,)), 4)
    links.add(links.world.edits(removed=["clerk"]), 4)
    links.add(Edits((replace(till, kind="person", roles=("treasurer",)),)), 3, links.first)
    assert links.roster_store.roster.role_of(till.identity) == "viewer"


def test_removing_a_false_successor_does_not_remove_the_true_member(links):
    world = links.world
    links.add(world.edits(world.newcomer("thief", "person", roles=("treasurer",), replaces="ann")), 3)
    links.add(world.edits(removed=["thief"]), 4)
    assert links.counts("ann")


def test_the_successor_of_a_successor_takes_the_seat_alone(links):
    world = links.world
    links.add(world.edits(world.newcomer("cara", "person", roles=("treasurer",), replaces="ben")), 3)
    links.add(world.edits(world.newcomer("dan", "person", roles=("treasurer",), replaces="cara")), 4)
    assert [links.counts(seat) for seat in ("ben", "cara", "dan")] == [False, False, True]


def test_a_client_gets_no_roles_from_an_owner_who_does_not_count(links):
    world = links.world
    links.add(world.edits(world.newcomer("dora", "person", roles=("treasurer",))), 3)
    links.add(world.edits(world.newcomer("laptop", "client", person="dora")), 4)
    assert not links.counts("laptop")


def test_rivals_that_each_remove_a_coordinator_leave_one(links):
    for name in ("coord", "second"):
        links.add(links.world.edits(removed=[name]), 4, links.first)
    [left] = links.roster_store.roster.coordinators
    assert left.identity in links.roster_store.history.current.members


def test_a_coordinator_that_a_rival_removed_is_not_counted_as_left(links):
    world = links.world
    links.add(world.edits(removed=["second"]), 4)
    winner = links.add(world.edits(world.newcomer("a", "viewer")), 4, links.first)
    links.add(world.edits(world.newcomer("b", "viewer")), 4, winner)
    with pytest.raises(RosterError, match="no coordinator"):
        links.roster_store.check(world.edits(removed=["coord"]))


def test_a_key_that_a_losing_rival_removed_cannot_be_proposed(links):
    world = links.world
    till = world.newcomer("till", "viewer")
    links.add(Edits((till,)), 4)
    links.add(world.edits(removed=["till"]), 4)
    winner = links.first
    for name in "abc":
        winner = links.add(world.edits(world.newcomer(name, "viewer")), 4, winner)
    with pytest.raises(RosterError, match="cannot come back"):
        links.roster_store.check(Edits((till,)))


def test_a_device_gets_level_although_it_missed_a_rival_that_has_lost_for_good(links):
    world = links.world
    winner = links.add(world.edits(removed=["clerk"]), 4)
    links.add(world.edits(world.newcomer("till", "viewer")), 4, links.first)
    links.add(world.edits(removed=["clerk"]), 5, links.first)
    assert links.roster_store.history.final is winner
    away = RosterStore(world.roster, world.key("client"))
    accept(away, Offer((links.roster_store.history.links[winner.id],)), 0, away.apply)
    accept(away, everything(links.roster_store), 0, away.apply)
    assert catalogue(away, with_statements=False) == catalogue(links.roster_store, with_statements=False)


def test_copied_links_lead_to_the_winner_although_the_loser_was_acknowledged_too(links):
    edits = [links.world.edits(links.world.newcomer(name, "viewer")) for name in "ab"]
    links.add(edits[0], 3)
    winner = links.add(edits[1], 5, links.first)
    links.add(edits[0], 5, links.first)
    history = links.roster_store.history
    assert verified_history(history.first, copied_links(history)).current.id == history.final.id == winner.id


def test_only_a_wallets_own_members_admit_a_newcomer_to_it(links):
    own = replace(links.cold, t=2, members=links.cold.members[2:], name="own")
    links.roster_store.apply(WalletRecord(0, encode(own), b""))
    till = links.world.edits(links.world.newcomer("till", "client"))
    for signatures, counts in ((3, False), (4, True)):
        links.add(till, signatures, links.first)
        assert links.roster_store.roster.standing(links.world.key("till"), own.wallet_id).may_act == counts


def test_an_unsigned_link_does_not_make_a_device_verify_a_wallet(links, monkeypatch):
    monkeypatch.setattr(quorum, "read_wallet", lambda *_: pytest.fail("the wallet was read"))
    forger = Forger(links.world, ["node0"])
    proposal = forger.proposal("node0", links.world.edits(removed=["clerk"]))
    with pytest.raises(RosterError, match="too few"):
        links.roster_store.history.verified(
            forger.link(proposal, links.first, wallet=WalletProof(encode(links.cold), b"", ()))
        )


# Parties that count in one wallet and not in another.


@pytest.fixture(scope="module")
def divided():
    """Return a cluster where two nodes have replaced ben with cara, which its 3-of-3 wallet does not accept."""
    world = Company()
    world.hot = world.make_wallet()
    world.t = 3
    world.cold = world.make_wallet(1, "cold")
    cara = world.newcomer("cara", "person", roles=("treasurer",), replaces="ben")
    world.force(world.edits(cara), "node0", "node1")
    world.admit("cara", cara)
    return world


OUTSIDERS = pytest.mark.parametrize(("who", "name"), [("ben", "hot"), ("cara", "cold")])


@OUTSIDERS
def test_an_approver_of_another_wallet_cannot_reject_a_payment(divided, who, name):
    world, wallet = divided, getattr(divided, name)
    psbt = payment(wallet, script=STRANGER)
    request_id, step = world.client.request(wallet, psbt, "", world.now, world.entropy())
    world.perform("client", step)
    world.settle()
    for approver, yes in ((who, False), ("ann", True)):
        world.says(approver, request_id, yes)
        world.settle()
    assert world.run(lambda: world.client.signing[request_id].final is not None, ms=5_000)


@OUTSIDERS
def test_an_approver_of_another_wallet_cannot_cancel_a_change_of_its_policy(divided, who, name):
    world, wallet_id = divided, getattr(divided, name).wallet_id
    looser = POLICY.replace("then: {ask: {people: {treasurer: 1}}}", "then: approve")
    world.propose_policy("node2", looser, wallet_id)
    world.settle()
    change_id = world.node("node2").policies.own.pending[wallet_id].terms.id
    assert change_id not in world.person(who).changes.views
    cancellation = ChangingWorld.statement(
        world, who, StatementKind.CANCELLATION, change_id, wallet_id=wallet_id
    )
    ChangingWorld.carry(world, "node2", cancellation)
    assert world.node("node2").board.on(StatementKind.CANCELLATION, change_id)
    assert wallet_id in world.node("node2").policies.own.pending


@OUTSIDERS
def test_an_approver_of_another_wallet_cannot_freeze(divided, who, name):
    world, wallet = divided, getattr(divided, name)
    view, step = world.person(who).freeze(wallet, DAY_MS, world.now, world.entropy())
    world.perform(who, step)
    world.settle()
    assert {receipt.code for receipt in view.receipts.values()} == {"freeze-not-member"}
    assert not world.node("node2").judge.frozen(wallet.wallet_id)
    assert world.node("node2").judge.suspensions.fault(world.key(who), wallet.wallet_id) == NOT_A_MEMBER


# Former and suspended parties.


def test_a_new_wallet_does_not_readmit_a_removed_party():
    world = Company()
    world.make_wallet()
    world.force(world.edits(removed=["clerk", "ben"]), "node0", "node1")
    world.t = 3
    world.make_wallet(1, "cold")
    for name in ("node2", "coord"):
        world.snapshot(name)
        world.restart(name)
        roster = world.seats[name].machine.roster
        assert roster.standing(world.key("clerk")).is_gone and roster.standing(world.key("ben")).is_gone
        assert roster_store_of(roster_store_copy(world.roster_store(name))).roster == roster


def test_a_coordinator_restores_a_wallet_whose_proposer_was_removed():
    world = Company()
    wallet = world.make_wallet()
    world.request(wallet, payment(wallet, script=STRANGER))
    world.settle()
    world.force(world.edits(removed=["client"]), "node0", "node1")
    world.seats["coord"].disk[:] = [r for r in world.seats["coord"].disk if r.kind == "roster-link"]
    world.restart("coord")
    world.settle(11_000)
    assert world.coordinator.keygen.wallets[wallet.wallet_id].may_sign
    assert not world.complaints()


def test_a_suspended_client_cannot_propose_a_wallet():
    world = Company()
    world.suspend("client", "node0")
    world.propose(world.charter())
    world.settle(3_000)
    assert [len(world.node(name).keygen.plans) for name in ("node0", "node1")] == [0, 1]


def test_a_link_can_be_completed_although_its_proposer_is_suspended():
    world = Company()
    world.make_wallet()
    world.t = 3
    world.make_wallet(1, "cold")
    change = world.propose_members("ann", world.edits(removed=["ben"]))
    world.vote(change, "node2")
    world.suspend("ann", "node2")
    world.vote(change, "node0", "node1")
    world.wait(15 * DAY_MS)
    assert world.epochs() == {2}
    assert (
        not world.node("node2").roster.standing(world.key("ben")).is_gone
    )  # the suspension ended that approval
    world.vote(change, "node2")
    assert world.node("node2").roster.standing(world.key("ben")).is_gone


def test_an_approver_is_not_warned_of_a_former_clients_request():
    world = Company()
    wallet = world.make_wallet()
    world.request(wallet, payment(wallet, script=STRANGER))
    world.settle()
    world.force(world.edits(removed=["client"]), "node0", "node1")
    for _ in range(2):  # the first command learns of the removal
        world.look_up("ann")
    assert world.person("ann").is_loaded and not world.person("ann").unread


@OUTSIDERS
def test_a_freeze_of_all_wallets_spares_one_that_its_author_is_not_in(divided, who, name):
    world, wallet_id = divided, getattr(divided, name).wallet_id
    view, step = world.person(who).freeze(None, DAY_MS, world.now, world.entropy())
    world.perform(who, step)
    world.settle()
    assert view.receipts[world.key("node2")].about(wallet_id).code == "freeze-not-member"
    assert who not in (world.node("node2").judge.frozen(wallet_id) or "")
