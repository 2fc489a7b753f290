"""Attacks on changes of the roster, each of which must fail."""

import pytest
from msgspec.structs import replace
from worlds.forging import Forger
from worlds.members import DAY_MS, HOUR_MS, MemberWorld
from worlds.spends import STRANGER, payment, sweep
from worlds.wire import honest

from cluster.io.settings.files import profile_of_texts
from cluster.protocol.machine.step import Now
from cluster.protocol.members.exchange import is_countdown
from cluster.protocol.members.history import History
from cluster.protocol.members.statements import MAX_SERIAL, Answer, Edits, statement_id
from cluster.protocol.messages.changes.members import WalletProof
from cluster.protocol.messages.codec import encode, stored_message
from cluster.protocol.messages.kinds import KINDS, Decision, Kind, SignedMessage
from cluster.protocol.records.table import read
from cluster.protocol.roster.roster import RosterError
from cluster.signer.node import owner_commands
from cluster.signer.node.owner_commands import ClockConfirmed, NothingToAnswer, PolicyProposed

HAVEN = b"\x00\x14" + b"\x77" * 20
POLICY = f"""\
schema: 1
name: company
network: regtest
lists: {{haven: ["script:{HAVEN.hex()}"]}}
limits: {{amount: {{sent: unlimited}}, velocity: unlimited}}
rescue: {{to: haven, fee: 9_000sat, then: {{ask: {{owner: true, people: {{treasurer: 1}}}}}}}}
tiers:
  - name: small
    when: {{pays_only: anyone, sent_up_to: 10_000sat, velocity: {{window: 30d, count: 4}}}}
    then: approve
  - {{name: treasurers, when: {{pays_only: anyone}}, then: {{ask: {{people: {{treasurer: 2}}}}}}}}
change: {{people: {{treasurer: 2}}, cooldown: 48h}}
"""
TREASURERS = dict.fromkeys(("ann", "ben", "eve"), ("treasurer",))


class Company(MemberWorld):
    clients = ("client", "clerk")

    def __init__(self, t=2, n=3, policy=POLICY, **options):
        super().__init__(policy, t, n, people=TREASURERS, **options)
        self.wallet = self.make_wallet()
        self.seats["clerk"].disk.extend(self.seats["client"].disk)
        self.look_up("clerk")
        self.labels = iter(range(1_000))

    def ask(self, asker="client", sats=40_000, psbt=None, wallet=None, life_ms=7 * DAY_MS):
        wallet, machine = wallet or self.wallet, self.seats[asker].machine
        psbt = psbt or payment(wallet, script=STRANGER, amount_sats=sats, label=str(next(self.labels)))
        request_id, step = machine.request(wallet, psbt, "", self.now, self.entropy(), life_ms=life_ms)
        self.perform(asker, step)
        self.settle()
        return machine.signing[request_id]

    def is_signed(self, view, *approvers):
        for approver in approvers:
            self.says(approver, view.subject.request_id, True)
        self.settle(4_000)
        disks = (self.seats[name].disk for name in self.node_names)
        return any(r.kind == "signed" and view.subject.request_id in r.body for disk in disks for r in disk)

    def change(self, edits, *owners, wait_ms=14 * DAY_MS):
        proposal_id = self.propose_members(owners[0], edits)
        self.vote(proposal_id, *owners[1:])
        self.wait(wait_ms)
        return proposal_id

    def current(self, seat="node0"):
        return self.roster_store(seat).history.current

    def hide(self, seat):
        """Let the coordinator withhold everything about the roster from a machine."""
        self.hook = lambda letter: [] if (letter.kind, letter.addressee) == (Kind.MEMBERS, seat) else [letter]


@pytest.fixture
def world():
    return Company()


def treasurer(world, seat, **fields):
    return world.newcomer(seat, "person", roles=("treasurer",), **fields)


# Signatures.


@pytest.mark.parametrize("adds", [True, False], ids=["add", "remove"])
def test_one_node_with_every_person_client_and_coordinator_changes_nothing(world, adds):
    forger = Forger(world, ["node2", "coord", "client", "clerk", *TREASURERS])
    edits = world.edits(world.newcomer("thief", "client")) if adds else world.edits(removed=["clerk"])
    proposal = forger.proposal("node2", edits)
    votes = [forger.vote(name, proposal, Answer.YES, 99 * DAY_MS) for name in forger.evil]
    forger.deliver("node0", [forger.link(proposal, world.current())], [proposal, *votes])
    world.wait(30 * DAY_MS)
    assert statement_id(proposal) in world.roster_store("node1").open
    assert world.epochs() == {1}


@pytest.mark.parametrize("misuse", ["twice", "other parent", "other cluster", "other proposal", "none"])
def test_a_signature_counts_once_and_only_for_its_own_link(world, misuse):
    world.change(world.edits(world.newcomer("till", "viewer")), "node0", "node1", wait_ms=0)
    history, thief, second = (
        world.roster_store("node0").history,
        Forger(world, ["node2"]),
        Forger(world, ["node1"]),
    )
    proposal = thief.proposal("node2", world.edits(world.newcomer("thief", "client")))
    other = thief.proposal("node2", world.edits(removed=["clerk"]))
    extra = {
        "twice": thief.link(proposal, history.current),
        "other parent": second.link(proposal, history.current.parent),
        "other cluster": Forger(world, ["node1"], origin=bytes(32)).link(proposal, history.current),
        "other proposal": second.link(other, history.current),
        "none": second.link(proposal, history.current),
    }[misuse].signatures
    thief.deliver("node0", [thief.link(proposal, history.current, extra)])
    assert world.epochs("node0") == {3 if misuse == "none" else 2}


@pytest.mark.parametrize("members", [1, 2])
def test_a_wallet_of_thieves_alone_does_not_set_the_quorum(members):
    world = Company(3, 5)
    charter = world.charter(1, "own")
    world.charter = lambda *_: replace(charter, t=members, members=charter.members[:members])
    wallet = world.make_wallet(1, "own")
    acks = next(plan.acks for plan in world.node("node0").keygen.plans.values() if plan.charter.name == "own")
    forger = Forger(world, world.node_names[:2])
    proposal = forger.proposal("node0", world.edits(removed=["clerk"]))
    proof = WalletProof(encode(wallet.charter), wallet.recovery_data, acks)
    with pytest.raises(RosterError, match="too few"):
        world.roster_store("node4").history.verified(forger.link(proposal, world.current(), wallet=proof))


def test_a_wallet_that_not_everybody_acknowledged_does_not_set_the_quorum():
    world = Company(2, 5)
    [plan] = world.node("node0").keygen.plans.values()
    forger, history = Forger(world, world.node_names[:2]), History(world.roster, world.roster_digest)
    link = forger.link(forger.proposal("node0", world.edits(removed=["clerk"])), history.current)
    proof = WalletProof(plan.exact, world.wallet.recovery_data, plan.acks)
    assert history.verified(replace(link, wallet=proof))
    with pytest.raises(RosterError, match="not acknowledged"):
        history.verified(replace(link, wallet=replace(proof, acks=plan.acks[:2])))


def test_a_small_quorum_neither_adds_to_a_larger_wallet_nor_removes_from_it():
    world = Company(2, 5)
    world.t = 4
    cold = world.make_wallet(1, "cold")
    cara = treasurer(world, "cara", replaces="ben")
    change = world.change(world.edits(cara, removed=["eve"]), "node0", "node1")
    world.admit("cara", cara)
    roster = world.node("node4").roster
    assert [roster.standing(world.key(p), cold.wallet_id).may_act for p in ("ben", "eve", "cara")] == [
        True,
        True,
        False,
    ]
    assert not world.is_signed(world.ask(wallet=cold), "ann", "cara")
    assert not world.is_signed(world.ask(), "ann", "eve")
    assert world.is_signed(world.ask(), "ann", "cara")

    world.vote(change, "node2", "node3")
    world.settle(6_000)
    assert world.node("node4").roster.standing(world.key("ben")).is_gone
    assert world.is_signed(world.ask(wallet=cold), "ann", "cara")


# People and names.


def test_a_removal_lowers_no_demand(world):
    world.change(world.edits(removed=["ben", "eve"]), "node0", "node1")
    assert not world.is_signed(world.ask(), "ann")
    stricter = POLICY.replace("10_000sat", "9_000sat")
    world.answer("node0", PolicyProposed(stricter))  # the vacant role must not prevent this
    assert world.node("node0").policies.profiles.profile_for(bytes(32)) == profile_of_texts(stricter, "")


def test_a_removed_treasurers_rejection_stands(world):
    psbt = payment(world.wallet, script=STRANGER)
    world.says("ben", world.ask(psbt=psbt).subject.request_id, False)
    world.settle()
    world.change(world.edits(removed=["ben"]), "node0", "node1", "node2")
    view = world.ask(psbt=psbt)
    tickets = [world.node(name).ticket(view.subject.request_id) for name in world.node_names]
    assert {ticket.judgement.codes for ticket in tickets if ticket} == {("policy-person-no",)}


@pytest.mark.parametrize("name", ["ben", "cara"])
def test_a_replaced_treasurer_and_the_successor_are_not_two(world, name):
    view = world.ask()
    assert not world.is_signed(view, "ben")
    cara = treasurer(world, "cara", name=name, replaces="ben")
    world.change(world.edits(cara), "ann", "eve", "node0", "node1", wait_ms=48 * HOUR_MS)
    world.admit("cara", cara)
    assert not world.is_signed(view, "cara")
    assert world.is_signed(view, "ann")


def test_a_name_or_key_is_never_used_again_and_a_successor_gains_nothing(world):
    world.change(world.edits(removed=["clerk"]), "node0", "node1", wait_ms=0)
    roster_store, ben = world.roster_store("node0"), world.key("ben")
    for edits in (
        world.edits(world.newcomer("a", "client", name="clerk")),
        world.edits(world.newcomer("b", "viewer", name="node1")),
        Edits((replace(world.newcomer("c", "client"), identity=world.key("clerk")),)),
        world.edits(world.newcomer("d", "client", replaces="client")),
        world.edits(world.newcomer("e", "person", roles=("treasurer", "board"), replaces="ben")),
        world.edits(treasurer(world, "f", replaces="ben"), treasurer(world, "g", replaces="ben")),
        Edits((replace(treasurer(world, "h"), replaces=ben),)),
        world.edits(removed=["node2"]),
        world.edits(removed=["coord"]),
        world.edits(removed=["client"]),
    ):
        with pytest.raises(RosterError):
            roster_store.check(edits)
    roster_store.check(world.edits(world.newcomer("i", "client", name="clerk", replaces="clerk")))


@pytest.mark.parametrize(
    "clause",
    ["asked_by: [dora]", "velocity: {window: 24h, count: 9, per: initiator}"],
    ids=["name", "budget"],
)
def test_a_client_that_a_policy_tells_apart_is_not_added_at_once(clause):
    policy = POLICY.replace("velocity: {window: 30d, count: 4}", clause)
    world = Company(policy=policy)
    world.change(world.edits(world.newcomer("dora", "client")), "node0", "node1", wait_ms=47 * HOUR_MS)
    assert world.epochs() == {1}


# Thieves who resist.


@pytest.mark.parametrize(
    "how", ["refusing", "freezing", "flooding", "silence", "older release", "used-up serial"]
)
def test_a_thief_cannot_block_the_removal(world, how):
    change = world.propose_members("node0", world.edits(removed=["ben"]))
    world.vote(change, "node1", "ann", "eve")
    forger, statement = Forger(world, ["node2", "ben"]), world.roster_store("node0").open[change].statement
    for day in range(14):
        if how == "refusing":
            forger.deliver(
                "node0", statements=[forger.vote("ben", statement, Answer.NO if day % 2 else Answer.NONE)]
            )
            forger.deliver("node0", statements=[forger.vote("node2", statement, Answer.NO)])
        elif how == "freezing" and not day:
            world.answer("node2", owner_commands.Freeze(world.wallet.wallet_id, 72 * HOUR_MS))
        elif how == "flooding" and day % 7 == 0:
            flood = [
                forger.proposal("node2", world.edits(removed=["ann"]), day * 100 + i) for i in range(100)
            ]
            forger.deliver("node0", statements=flood)
        elif how == "used-up serial":
            forger.deliver("node0", statements=[forger.proposal("node2", Edits(), MAX_SERIAL)])
        elif how == "silence":
            world.stop("node2")
        elif how == "older release":
            world.hide("node2")
        world.advance(DAY_MS)
        world.settle(300)
    world.wait(HOUR_MS)
    assert world.epochs("node0", "node1") == {2}
    stored = [read(r).statement for r in world.seats["node0"].disk if r.kind == "member-statement"]
    countdowns = sum(map(is_countdown, stored))
    assert len(stored) - countdowns < 130 and countdowns < 130


def test_a_suspended_treasurer_can_stop_a_payment_but_not_the_rescue(world):
    world.suspend("ben", *world.node_names)
    view = world.ask()
    world.says("ben", view.subject.request_id, False)
    world.settle()
    assert view.state == "refused"

    rescue = world.ask(psbt=sweep(world.wallet, HAVEN))
    world.says("ben", rescue.subject.request_id, False)
    world.says("ann", rescue.subject.request_id, True)
    world.settle()
    for name in ("node0", "node1"):
        world.answer(name, owner_commands.Answer(rescue.subject.request_id, True))
    assert world.is_signed(rescue)


def test_a_suspended_partys_approvals_and_proposals_are_void(world):
    world.suspend("ben", "node0", "node1")
    view = world.ask()
    world.says("ben", view.subject.request_id, True)
    world.says("ann", view.subject.request_id, True)
    assert not world.run(lambda: view.final is not None, ms=5_000)
    for edits in (
        world.edits(treasurer(world, "friend", replaces="ben")),
        world.edits(treasurer(world, "other")),
    ):
        change = world.propose_members("ben", edits)
        world.vote(change, "node0", yes=False)
        with pytest.raises(NothingToAnswer, match="suspended"):
            world.vote(change, "node0")
        world.vote(change, "ben", yes=False)

    world.propose_policy("node0", POLICY.replace("10_000sat", "90_000sat"))
    world.settle()
    [pending] = world.node("node0").policies.own.pending.values()
    for name in ("ben", "ann"):
        world.answer_change(name, pending.terms.id, True)
    world.wait(3 * DAY_MS)
    assert world.node("node0").policies.own.pending


def test_nobody_signs_with_a_suspended_node(world):
    world.suspend("node2", "node0", "node1")
    world.stop("node1")
    view = world.ask(sats=8_000)
    assert not world.run(lambda: view.final is not None, ms=10_000)
    world.restart("node1")
    assert world.run(lambda: view.final is not None)


def test_a_suspended_coordinator_gets_no_signature_while_another_is_left():
    world = Company(coordinators=("coord", "second"))
    world.stop("second")
    world.suspend("coord", *world.node_names)
    view = world.ask(sats=8_000)
    assert not world.is_signed(view)
    world.suspend("second", *world.node_names)
    assert world.run(lambda: view.final is not None)


def test_two_thieves_neither_protect_each_other_nor_suspend_anybody(world):
    counter = world.propose_members("ben", world.edits(removed=["ann"]))
    world.vote(counter, "eve")
    change = world.propose_members("node0", world.edits(removed=["ben", "eve"]))
    world.vote(change, "node1")
    world.vote(change, "ben", "eve", yes=False)
    assert world.key("ann") not in world.node("node0").judge.suspensions.keys
    world.wait(14 * DAY_MS)
    assert [person.name for person in world.node("node2").roster.people] == ["ann"]
    assert not world.roster_store("node2").open


def test_an_old_proposal_to_resume_does_not_end_a_new_suspension(world):
    change = world.propose_members("node0", world.edits(resumed=["clerk"]))
    world.wait(15 * DAY_MS)
    world.suspend("clerk", "node0")
    world.settle()
    world.vote(change, "node0")
    assert world.node("node0").judge.suspensions.keys == {world.key("clerk")}


# Rivals.


def test_a_late_rival_does_not_readmit_a_removed_key(world):
    first, forger = world.current(), Forger(world, ["node1", "node2"])
    world.stop("node2")
    world.change(world.edits(removed=["clerk"]), "node0", "node1", wait_ms=0)
    rival = forger.link(forger.proposal("node2", world.edits(world.newcomer("a", "viewer"))), first)
    parent = first.after(statement_id(rival.proposal), world.edits(world.newcomer("a", "viewer")))
    longer = forger.link(forger.proposal("node2", world.edits(world.newcomer("b", "viewer")), 2), parent)
    forger.deliver("node0", [rival, longer])
    assert world.key("clerk") in world.current().members
    assert world.node("node0").roster.standing(world.key("clerk")).is_gone


def test_stolen_seeds_cannot_fork_behind_a_final_epoch(world):
    first, forger = world.current(), Forger(world, world.node_names)
    world.change(world.edits(removed=["clerk"]), "node0", "node1", wait_ms=0)
    history = world.roster_store("node0").history
    assert history.final is history.current
    forger.deliver("node0", [forger.link(forger.proposal("node2", world.edits(removed=["ann"])), first)])
    assert len(world.roster_store("node0").history.links) == 1


def test_a_node_that_signed_a_stronger_rival_does_not_acknowledge(world):
    first, forger = world.current(), Forger(world, ["node1", "node2"])
    world.hook = lambda letter: [] if letter.kind is Kind.MEMBERS else [letter]
    own = first.after(
        world.propose_members("node0", world.edits(removed=["clerk"])), world.edits(removed=["clerk"])
    )
    viewer = world.edits(world.newcomer("till", "viewer"))
    proposals = (forger.proposal("node2", viewer, serial) for serial in range(1, 200))
    weaker = next(p for p in proposals if first.after(statement_id(p), viewer).rank < own.rank)
    forger.deliver("node0", [forger.link(weaker, first)])
    assert world.roster_store("node0").history.unacknowledged() == (world.key("node0"),)


# Delays.


@pytest.mark.parametrize("trick", ["hidden", "shown late", "refusal withheld", "called a spare"])
def test_hiding_a_proposal_from_a_node_forfeits_the_short_delay(world, trick):
    world.settle(11_000)
    world.hook = honest if trick == "refusal withheld" else (world.hide("node2") or world.hook)
    spares = ["node2"] * (trick == "called a spare")
    change = world.propose_members("node0", world.edits(treasurer(world, "cara"), spares=spares))
    world.vote(change, "node1", "ann", "ben")
    if trick == "refusal withheld":
        world.hook = lambda letter: (
            [] if (letter.kind, letter.sender) == (Kind.MEMBERS, "node2") else [letter]
        )
        world.vote(change, "node2", yes=False)
    world.wait(47 * HOUR_MS)
    if trick == "shown late":
        world.hook = honest
        world.settle(11_000)
        assert change in world.roster_store("node2").open
    world.wait(2 * HOUR_MS)
    assert world.epochs() == {1}


@pytest.mark.parametrize("trick", ["restart", "forged clock", "clock confirm", "reported age"])
def test_nothing_shortens_an_online_nodes_delay(world, trick):
    world.stop("node2")
    change = world.propose_members("node0", world.edits(treasurer(world, "cara")))
    world.vote(change, "node1")
    world.now = Now(world.now.wall_ms + 15 * DAY_MS * (trick != "reported age"), world.now.monotonic_ms)
    for name in ("node0", "node1"):
        if trick == "restart":
            world.restart(name)
        elif trick == "clock confirm":
            world.answer(name, ClockConfirmed())
        elif trick == "reported age":
            forger = Forger(world, ["node2"])
            statement = world.roster_store(name).open[change].statement
            forger.deliver(name, statements=[forger.vote("node2", statement, Answer.YES, 99 * DAY_MS)])
    world.wait(DAY_MS)
    assert world.epochs() == {1}
    world.wait(14 * DAY_MS)
    assert world.epochs() == {2}


def test_a_phone_signs_only_if_its_owner_approves_after_the_delay(world):
    world.node("node1").members.counts_delays = False
    change = world.propose_members("node0", world.edits(treasurer(world, "cara")))
    world.vote(change, "node1")
    world.wait(15 * DAY_MS)
    assert world.epochs() == {1}
    world.vote(change, "node1")
    assert world.epochs() == {2}


# Removed parties, viewers and budgets.


def test_a_removed_clients_open_request_is_never_signed_and_its_messages_are_not_heard(world):
    view = world.ask("clerk")
    world.says("ann", view.subject.request_id, True)
    forger = Forger(world, ["node1", "node2"])  # node0's owner has not even suspended it
    link = forger.link(forger.proposal("node2", world.edits(removed=["clerk"])), world.current())
    for name in world.node_names:
        forger.deliver(name, [link])
    world.settle(6_000)
    for name in world.node_names:
        said = (stored_message(SignedMessage(out.letter, out.signature)) for out in world.seats[name].said)
        verdicts = [message.body for message in said if message.header.kind is Kind.VERDICT]
        assert verdicts[-1].codes == ("request-not-member",)
        assert world.node(name).ticket(view.subject.request_id).judgement.decision is Decision.REFUSE
    before = len(world.seats["coord"].disk)
    assert not world.is_signed(world.ask("clerk", sats=8_000))
    assert not any(record.kind == "request" for record in world.seats["coord"].disk[before:])


def test_a_viewer_cannot_ask_approve_freeze_or_vote(world):
    world.change(world.edits(world.newcomer("till", "viewer")), "node0", "node1", wait_ms=0)
    allowed = {kind for kind, rule in KINDS.items() if "viewer" in rule.senders}
    assert not allowed & {
        Kind.REQUEST,
        Kind.PERSON_SAYS,
        Kind.FREEZE,
        Kind.KEYGEN_REQUEST,
    }
    forger = Forger(world, ["till"])
    forger.deliver("node0", statements=[forger.proposal("till", world.edits(removed=["ann"]))])
    assert not world.roster_store("node0").open


def test_a_change_refills_no_budget_and_reuses_no_nonce(world):
    """The world's watch fails the test if a nonce is offered or used twice."""
    signed = [world.is_signed(world.ask(sats=8_000)) for _ in range(5)]
    assert signed[0] and not signed[-1]
    waiting = world.ask()
    successor = world.newcomer("second", "client", name="client", replaces="client")
    world.change(world.edits(successor), "node0", "node1", wait_ms=0)
    world.seats["second"].disk.extend(r for r in world.seats["clerk"].disk if r.kind != "roster-link")
    world.admit("second", successor)
    assert not world.is_signed(world.ask("second", sats=8_000))
    assert not world.is_signed(waiting)
    world.look_up("ann")
    world.look_up("ben")
    assert world.is_signed(world.ask("second", sats=8_000), "ann", "ben")


def test_one_lying_peer_does_not_end_a_phones_delay(world):
    world.node("node1").members.counts_delays = False
    world.stop("node2")
    change, forger = (
        world.propose_members("node0", world.edits(treasurer(world, "cara"))),
        Forger(world, ["node2"]),
    )
    statement = world.roster_store("node1").open[change].statement
    forger.deliver("node1", statements=[forger.vote("node2", statement, Answer.YES, 99 * DAY_MS)])
    world.vote(change, "node1")
    assert not any(record.kind == "link-signed" for record in world.seats["node1"].disk)


def test_a_phone_does_not_take_the_age_from_a_suspended_peer(world):
    phone = world.node("node1").members
    phone.counts_delays = False
    change = world.propose_members("node0", world.edits(treasurer(world, "cara")))
    world.suspend("node2", "node1")
    assert list(phone.reported_ages_ms(phone.roster_store.open[change])) == [world.key("node0")]


def test_suspending_a_proposer_stops_a_signature_from_going_to_a_later_link(world):
    change = world.propose_members("ben", world.edits(world.newcomer("friend", "client")))
    world.vote(change, "node0")
    world.suspend("ben", "node0")
    world.change(world.edits(world.newcomer("till", "viewer")), "node1", "node2", wait_ms=0)
    world.vote(change, "node1")
    assert world.epochs() == {2}
