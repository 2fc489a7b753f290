"""Approvers review a request on their own devices, and their signed approval or rejection counts at every node."""

from __future__ import annotations

import pytest
from worlds.company import BY_ROLE, CANCEL, DAY_MS, TWO, Company
from worlds.evil import EvilCoordinator, signed_by
from worlds.rejecting import hand, rejection
from worlds.repeats import few
from worlds.wire import Envelope, honest, rough
from worlds.world import Crash, TestIdentity, World

from cluster.protocol.machine.step import Outgoing
from cluster.protocol.messages.codec import Message, MessageSigner, open_message
from cluster.protocol.messages.kinds import (
    NO_ID,
    ApproverReply,
    Decision,
    Kind,
    PersonRelay,
    SignedMessage,
    Verdict,
)
from cluster.protocol.messages.release import RELEASE
from cluster.protocol.records.journal import ApproverReplyRecord, SignedRecord
from cluster.protocol.records.table import read
from cluster.signer.node.owner_commands import Freeze, Thaw
from cluster.signer.node.requests.people_replies import MAX_REPLIES


def test_two_treasurers_say_yes_and_it_is_signed() -> None:
    company = Company()
    assert not company.signed()
    asked = (Decision.ASK, ("policy-ask-people", "policy-ask-distinct"))
    assert company.codes() == [asked] * 3
    assert company.view.state == "asking"
    company.says("ann")
    assert not company.signed()
    company.says("bob")
    assert company.signed()


def test_a_person_reads_wallet_and_request_alone() -> None:
    company = Company()
    company.world.says("ann", company.request_id, True)
    ann = company.world.person("ann")
    assert ann.wallets[company.wallet.wallet_id].public.descriptor() == company.wallet.public.descriptor()
    assert ann.views[company.request_id].subject.spend == company.view.subject.spend
    company.world.restart("ann")
    assert company.world.person("ann").wallets.keys() == ann.wallets.keys()


@pytest.mark.parametrize("release", [RELEASE + 1, RELEASE])
def test_a_person_sends_wallet_requests_only_to_a_coordinator_that_takes_them(release, monkeypatch) -> None:
    world = Company().world
    monkeypatch.setattr("cluster.coordinator.coordinator.RELEASE_ID", release.to_bytes(32, "big"))
    world.restart("ann")
    world.run(ms=1_000)
    ann = world.person("ann")
    world.perform("ann", ann.call_service(b"a request", world.now, world.entropy())[1])
    world.perform("ann", ann.look_at_nodes(world.now, world.entropy()))
    world.run(ms=1_000)
    expected = (1, 3) if release == RELEASE else (0, 0)
    assert (len(world.coordinator.wallet_requests.take_new()), len(ann.nodes)) == expected


@pytest.mark.parametrize(("second", "ends"), [("eve", False), ("ann", False), ("tom", True)])
def test_who_counts(second: str, ends: bool) -> None:
    company = Company()
    company.says("ann")
    company.says(second)
    assert company.signed() is ends


def test_whoever_asks_never_counts() -> None:
    company = Company(client_of="ann")
    company.says("ann")
    company.says("bob")
    assert not company.signed()
    assert company.codes()[0][1] == ("policy-ask-people", "policy-ask-distinct")
    company.says("tom")
    assert company.signed()


@pytest.mark.parametrize(("client_of", "fits"), [("ann", True), ("eve", False), ("", False)])
def test_the_roles_of_whoever_asks_are_those_of_their_person(client_of: str, fits: bool) -> None:
    company = Company(BY_ROLE, client_of=client_of)
    company.world.run(ms=5_000)
    assert [decision for decision, _ in company.codes()] == [Decision.ASK if fits else Decision.REFUSE] * 3


@pytest.mark.parametrize("restarted", [False, True])
def test_a_yes_of_before_a_freeze_no_longer_counts(*, restarted: bool) -> None:
    company = Company()
    world = company.world
    company.says("ann")
    for name in world.node_names:
        world.answer(name, Freeze(company.wallet.wallet_id))
        world.answer(name, Thaw(company.wallet.wallet_id))
        if restarted:
            world.restart(name)
    company.view = company.ask(note="again")
    company.says("bob")
    assert not company.signed()
    assert [decision for decision, _ in company.codes()] == [Decision.ASK] * 3
    company.says("ann")
    assert company.signed()


@pytest.mark.parametrize("restarted", [False, True])
def test_a_yes_of_before_a_freeze_that_was_held_back_until_after_it_does_not_count(
    *, restarted: bool
) -> None:
    """The request was delayed too. Otherwise each node would have refused it when the wallet was frozen."""
    company = Company()
    world = company.world
    world.hook = lambda e: [] if e.addressee in world.node_names else [e]
    company.view = company.ask(note="kept back")
    world.run(ms=1_000)
    world.says("ann", company.request_id, True)
    world.run(ms=1_000)
    for name in world.node_names:
        world.answer(name, Freeze(company.wallet.wallet_id))
        world.answer(name, Thaw(company.wallet.wallet_id))
    world.hook = honest
    company.says("bob")
    for name in world.node_names if restarted else ():
        world.restart(name)
    mine = world.person("ann").views[company.request_id]
    assert world.run(lambda: len(mine.acknowledged_nodes()) == 3)
    assert not company.signed()
    assert [decision for decision, _ in company.codes()] == [Decision.ASK] * 3
    company.says("ann")
    assert company.signed()


def test_a_rejection_refuses_and_the_request_ends() -> None:
    company = Company()
    company.says("ann")
    company.says("bob", yes=False)
    assert company.world.run(lambda: company.view.state == "refused")
    assert company.codes() == [(Decision.REFUSE, ("policy-person-no",))] * 3
    company.says("tom")
    assert not company.signed()


def test_a_rejection_holds_for_the_spend_until_the_same_person_approves() -> None:
    company = Company()
    company.says("bob", yes=False)
    company.view = company.ask(note="please")
    assert company.world.run(lambda: company.view.state == "refused")
    company.says("bob")
    company.view = company.ask(note="and now")
    company.says("ann")
    assert company.signed()


def test_a_cancel_right_ends_a_wait() -> None:
    company = Company(CANCEL)
    company.world.advance(3_600_000)
    company.world.run(ms=3_000)
    assert company.codes() == [(Decision.WAIT, ("policy-wait",))] * 3
    company.says("ann", yes=False)  # a treasurer has no such right
    assert company.codes() == [(Decision.WAIT, ("policy-wait",))] * 3
    company.says("bob", yes=False)
    assert company.codes() == [(Decision.REFUSE, ("policy-wait-cancelled",))] * 3
    company.world.advance(6 * 3_600_000)
    assert not company.signed()


def test_a_rejection_takes_a_standing_approval_back() -> None:
    company = Company()
    company.world.hook = lambda envelope: [] if envelope.kind is Kind.NONCES else [envelope]
    company.says("ann")
    company.says("bob")
    assert company.codes() == [(Decision.APPROVE, ("policy-ask-people",))] * 3
    said = company.world.seats["node0"].said
    before = len(said)
    company.says("ann", yes=False)
    kinds = [envelope_kind(outgoing) for outgoing in said[before:]]
    assert Kind.WITHDRAW in kinds
    assert company.codes() == [(Decision.REFUSE, ("policy-person-no",))] * 3
    assert not any(signed_by(company.world, name) for name in company.world.node_names)


def envelope_kind(outgoing: Outgoing) -> Kind:
    return Envelope("", "", outgoing.letter, outgoing.signature).kind


# Time.


def test_an_approval_is_good_for_so_long_as_the_tier_says() -> None:
    company = Company(life_ms=3 * DAY_MS)
    company.says("ann")
    company.world.advance(25 * 3_600_000)
    company.says("bob")
    assert not company.signed()
    assert company.codes()[0] == (Decision.ASK, ("policy-ask-people", "policy-ask-distinct"))
    company.says("ann")
    assert company.signed()


def test_an_approval_does_not_outlive_its_request() -> None:
    company = Company(TWO.replace(", within: 24h", ""), life_ms=3_600_000)
    company.says("ann")
    company.says("tom", yes=False)
    company.says("tom")
    company.world.advance(2 * 3_600_000)
    company.view = company.ask(note="again")
    company.says("bob")
    assert not company.signed()
    company.says("ann")
    assert company.signed()


def test_an_expired_request_cannot_be_answered() -> None:
    company = Company(life_ms=60_000)
    company.world.perform("ann", company.world.person("ann").look(None, company.world.now, bytes(32)))
    ann = company.world.person("ann")
    assert company.world.run(lambda: company.request_id in ann.views)
    company.world.advance(120_000)
    with pytest.raises(ValueError, match="expired"):
        ann.says(company.request_id, True, company.world.now, bytes(32))


# The network and restarts.


@pytest.mark.parametrize("seed", few(range(5), 2))
def test_messages_may_be_lost_and_come_twice(seed: int) -> None:
    company = Company()
    company.world.random.seed(seed)
    company.world.hook = rough(company.world.random, lose=0.3, repeat=0.2, alter=0.05, late_ms=300)
    for name in ("ann", "bob"):
        # A fetch takes three round trips. Over half of them fail, and each is repeated after up to 8 s.
        company.says(name, extra_ms=4 * 60_000)
    assert company.signed(ms=20 * 60_000)  # a verdict that was lost is asked for again when it is stale


def test_a_node_that_was_away_is_told_when_it_is_back() -> None:
    company = Company(TWO.replace(", within: 24h", ""))  # after a restart, the age of an approval is unknown
    company.world.stop("node1")
    company.world.stop("node2")
    company.says("ann")
    company.says("bob")
    company.world.restart("node1")
    assert company.signed(ms=60_000)


@pytest.mark.parametrize("name", ["coord", "node0", "ann"])
@pytest.mark.parametrize("moment", ["before", "committed", "sent"])
@pytest.mark.parametrize("step", [0, 1, 2])
def test_a_restart_at_any_moment_loses_nothing_that_was_said(name: str, moment: str, step: int) -> None:
    company = Company()
    world = company.world
    world.run(ms=3_000)
    world.crash = Crash(name, world.seats[name].steps + step, moment)

    def awake() -> None:
        if world.seats[name].machine is None:
            world.restart(name)

    for person in ("ann", "bob"):
        for _ in range(3):
            awake()
            try:
                company.says(person)
                break
            except AssertionError:
                awake()
    awake()
    assert company.signed(ms=60_000)


def test_a_word_is_on_the_disk_of_each_node_that_gave_a_receipt() -> None:
    company = Company()
    company.says("ann")
    company.world.run(ms=3_000)
    world = company.world
    for name in world.node_names:
        disk, said = world.seats[name].disk, world.seats[name].said
        kept = [entry for entry in map(read, disk) if isinstance(entry, ApproverReplyRecord)]
        assert len(kept) == 1
        receipts = [outgoing for outgoing in said if envelope_kind(outgoing) is Kind.PERSON_RECEIPT]
        assert receipts
    world.stop("coord")
    company.world.restart("node0")
    words = world.node("node0").signing.tickets.people.of(
        company.view.subject.spend_id, company.view.subject.psbt_id, world.now.wall_ms, begun=False, freezes=0
    )
    assert [word.yes for word in words] == [True]


def test_nothing_is_signed_on_what_was_said_before_a_restart_alone_when_it_was_taken_back() -> None:
    company = Company()
    world = company.world
    company.says("ann")
    company.says("ann", yes=False)
    for name in world.node_names:
        world.restart(name)
    world.says("bob", company.request_id, True)
    assert not company.signed()
    assert not any(isinstance(read(r), SignedRecord) for n in world.node_names for r in world.seats[n].disk)


# A hostile coordinator.


class Liar:
    """An attacker with the coordinator's key, facing one node that has parsed the request."""

    def __init__(self, policy: str = TWO) -> None:
        self.company = Company(policy, life_ms=3 * DAY_MS)
        self.world: World = self.company.world
        self.world.run(ms=3_000)
        self.coordinator = EvilCoordinator(self.world)
        self.said = 0

    def word(
        self,
        person: str,
        *,
        yes: bool = True,
        cluster_id: bytes | None = None,
        wallet_id: bytes | None = None,
        request_id: bytes | None = None,
        spend_id: bytes | None = None,
        said_in_ms: int = 0,
        life_ms: int = 3_600_000,
        kind: Kind = Kind.PERSON_SAYS,
    ) -> SignedMessage:
        """Return a reply signed by an approver, or by a party outside the roster."""
        subject = self.company.view.subject
        seat = self.world.seats.get(person)
        identity = seat.identity if seat is not None else TestIdentity(person)
        self.said += 1
        said_at_ms = self.world.now.wall_ms + said_in_ms + self.said
        return MessageSigner(identity, cluster_id or self.world.roster.cluster_id, b"boot" * 4).send(
            kind,
            self.world.seats["coord"].identity.public,
            ApproverReply(spend_id or subject.spend_id, yes, said_at_ms),
            wallet_id=wallet_id or subject.wallet.wallet_id,
            request_id=request_id or subject.request_id,
            expires_at_ms=said_at_ms + life_ms,
        )

    def relay(self, word: SignedMessage, request_id: bytes = NO_ID) -> list[Message]:
        """Relay the reply to the first node and return that node's output."""
        subject = self.company.view.subject
        return self.coordinator.tell(
            "node0",
            Kind.PERSON_RELAY,
            PersonRelay(word),
            wallet_id=subject.wallet.wallet_id,
            request_id=subject.request_id if request_id == NO_ID else request_id,
        )

    def complaint(self) -> str:
        """The newest complaint of the first node."""
        return list(self.world.node("node0").complaints.counts)[-1][1]

    def decision(self) -> Decision:
        """Return the first node's decision."""
        return self.company.codes()[0][0]


def test_a_true_word_by_way_of_a_liar_counts() -> None:
    liar = Liar()
    assert [message.header.kind for message in liar.relay(liar.word("ann"))] == [
        Kind.VERDICT,
        Kind.PERSON_RECEIPT,
    ]
    liar.relay(liar.word("bob"))
    assert liar.decision() is Decision.APPROVE


OTHER = b"\x07" * 32


@pytest.mark.parametrize(
    ("changes", "code"),
    [
        ({"cluster_id": OTHER}, "person-cluster"),
        ({"wallet_id": OTHER}, "person-wallet"),
        ({"request_id": OTHER}, "person-request"),
        ({"spend_id": OTHER}, "person-spend"),
        ({"life_ms": 8 * DAY_MS}, "person-life"),
        ({"life_ms": 0}, "person-life"),
        ({"said_in_ms": -4_000_000}, "person-expired"),
        ({"said_in_ms": 130_000}, "person-clock"),
    ],
)
def test_a_word_about_something_else_is_a_complaint(changes: dict[str, object], code: str) -> None:
    liar = Liar()
    assert liar.relay(liar.word("ann", **changes)) == []  # type: ignore[arg-type]  # one of its own arguments
    assert liar.complaint() == code
    assert not liar.world.node("node0").signing.tickets.people.of(
        liar.company.view.subject.spend_id,
        liar.company.view.subject.psbt_id,
        liar.world.now.wall_ms,
        begun=False,
        freezes=0,
    )


@pytest.mark.parametrize("who", ["stranger", "client", "node1", "coord"])
def test_only_people_of_the_roster_are_heard(who: str) -> None:
    liar = Liar()
    assert liar.relay(liar.word(who)) == []
    assert liar.complaint() == "person-stranger"


def test_a_forged_word_is_a_complaint() -> None:
    liar = Liar()
    true = liar.word("ann")
    other = liar.word("ann", yes=False)
    for forged in (SignedMessage(true.letter, bytes(64)), SignedMessage(true.letter, other.signature)):
        assert liar.relay(forged) == []
        assert liar.complaint() == "letter-signature"
    assert liar.relay(SignedMessage(b"\xc0" * 1500, bytes(64))) == []
    assert liar.complaint() == "letter-oversize"


def counted(liar: Liar) -> list[bool]:
    node = liar.world.node("node0")
    replies = node.signing.tickets.words(node.ticket(liar.company.request_id), liar.world.now.wall_ms)
    return [word.yes for word in replies.people]


def reject(liar: Liar) -> None:
    hand(liar.world, "node0", rejection(liar.world, "ann", liar.company.view.subject))


@pytest.mark.parametrize("said_in_ms", [-1, 60_000])
def test_an_old_yes_cannot_be_brought_back_after_a_no(said_in_ms: int) -> None:
    liar = Liar()
    old = liar.word("ann", said_in_ms=said_in_ms)
    liar.relay(old)
    reject(liar)
    assert liar.decision() is Decision.REFUSE
    liar.relay(old)
    assert counted(liar) == [False]
    liar.world.restart("node0")
    subject = liar.company.ask(note="again").subject
    liar.coordinator.propose("node0", liar.world.client.signing[subject.request_id].request)
    assert liar.world.node("node0").ticket(subject.request_id).judgement.codes == ("policy-person-no",)


def test_a_relayed_reply_is_no_rejection() -> None:
    liar = Liar()
    assert liar.relay(liar.word("ann", yes=False)) == []
    assert (liar.complaint(), counted(liar)) == ("letter-kind", [])


def test_a_word_held_back_counts_from_when_it_was_said() -> None:
    liar = Liar()
    held = liar.word("ann", life_ms=7 * DAY_MS)
    liar.world.advance(23 * 3_600_000)
    liar.relay(held)
    liar.relay(liar.word("bob"))
    assert liar.decision() is Decision.APPROVE
    liar.world.advance(2 * 3_600_000)
    liar.world.perform("node0", liar.world.node("node0").tick(liar.world.now, bytes(32)))
    assert liar.decision() is not Decision.APPROVE


def test_the_same_word_again_is_answered_and_changes_nothing() -> None:
    liar = Liar()
    word = liar.word("ann")
    liar.relay(word)
    height = liar.world.node("node0").head.height
    for _ in range(5):
        assert [message.header.kind for message in liar.relay(word)] == [Kind.PERSON_RECEIPT]
    assert liar.world.node("node0").head.height == height


def test_a_flood_of_replies_is_bounded_and_a_rejection_is_still_heard() -> None:
    liar = Liar(TWO.replace("treasurer: 2", "board: 1").replace("distinct: 2", "distinct: 1"))
    for _ in range(MAX_REPLIES + 20):
        liar.relay(liar.word("ann"))
    kept = [read(record) for record in liar.world.seats["node0"].disk if record.kind == "person-said"]
    assert len(kept) == MAX_REPLIES
    reject(liar)
    liar.relay(liar.word("ann"))
    assert counted(liar) == [False]


def test_a_word_about_a_request_nobody_knows_is_dropped() -> None:
    liar = Liar()
    assert liar.relay(liar.word("ann", request_id=OTHER), request_id=OTHER) == []
    complaints = liar.world.node("node0").complaints
    assert [code for _, code in complaints.dropped] == ["request-unknown"]
    assert not complaints.counts


def test_a_word_after_the_end_is_nothing() -> None:
    liar = Liar()
    liar.world.advance(4 * DAY_MS)
    liar.world.perform("node0", liar.world.node("node0").tick(liar.world.now, bytes(32)))
    liar.world.advance(2 * 3_600_000)
    liar.world.perform("node0", liar.world.node("node0").tick(liar.world.now, bytes(32)))
    before = len(liar.world.node("node0").complaints.counts)
    assert liar.relay(liar.word("ann")) == []
    assert len(liar.world.node("node0").complaints.counts) == before


def test_a_rejection_that_comes_too_late_stops_what_is_not_signed_yet() -> None:
    company = Company()
    company.world.hook = lambda e: [] if e.kind is Kind.PARTIAL_SIGNATURES else [e]
    company.says("ann")
    company.says("bob")
    company.world.run(ms=1_000)
    signed = {name: len(signed_by(company.world, name)) for name in company.world.node_names}
    assert sum(signed.values()) == 2
    company.says("ann", yes=False)
    assert company.world.run(ms=120_000) is False
    assert {name: len(signed_by(company.world, name)) for name in company.world.node_names} == signed
    company.world.restart("node0")
    states = [company.world.node(name).ticket(company.request_id) for name in company.world.node_names]
    assert sorted(t.state for t in states if t is not None).count("may-be-signed") == 2


def test_a_signed_request_goes_on_under_the_words_it_began_with() -> None:
    company = Company()
    company.says("ann")
    company.says("bob")
    assert company.signed()
    verdicts = [
        open_message(o.letter, o.signature, company.world.seats["node0"].identity.public)
        for o in company.world.seats["node0"].said
        if envelope_kind(o) is Kind.VERDICT
    ]
    assert isinstance(verdicts[-1].body, Verdict)
    assert verdicts[-1].body.decision is Decision.APPROVE
