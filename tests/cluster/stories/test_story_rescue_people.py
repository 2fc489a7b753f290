"""In a rescue, approvers reply to the rescue coordinator, and their approval counts where the policy requires it."""

from __future__ import annotations

from worlds.evil import signed_by
from worlds.rescuing import HOUR_MS, PEOPLE, POLICY, Rescue, RescueWorld, gathered, kinds, lost, said_by
from worlds.spends import RESCUE, STRANGER, payment

from cluster.devices.approver.approver_records import ApproverRecords
from cluster.devices.approver.person import Person
from cluster.io.settings.files import profile_of_texts
from cluster.protocol.messages.codec import MessageSigner
from cluster.protocol.messages.kinds import ApproverReply, Kind, PersonRelay
from cluster.protocol.requests.subject import Subject
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.node.owner_commands import ClockConfirmed

ASKS_ANN = POLICY.replace(
    "fee: 20_000sat}", "fee: 20_000sat, then: {ask: {owner: true, people: {treasurer: 1}, within: 24h}}}"
)


def asked() -> tuple[RescueWorld, Wallet, Rescue]:
    """Return a rescue that a node coordinates, which both owners approved and which waits for a treasurer."""
    world, wallet = lost(policy=ASKS_ANN)
    for name in ("node0", "node1"):  # otherwise the age of an approval is unknown
        world.answer(name, ClockConfirmed())
    rescue = gathered(world, wallet)
    for name in ("node0", "node1"):
        rescue.answer(name)
    rescue.tick()
    assert rescue.state == "open"
    return world, wallet, rescue


def device(rescue: Rescue, name: str) -> Person:
    """Return an approver's device that has connected to the rescue coordinator and listed its requests."""
    world, seat = rescue.world, rescue.world.seats[name]
    seat.machine = Person(
        roster=world.roster, roster_digest=world.roster_digest, identity=seat.identity,
        boot_id=world.entropy()[:16], coordinators=(rescue.public,), book=ApproverRecords.of(seat.disk),
        read_texts=profile_of_texts, records=seat.disk,
    )  # fmt: skip
    rescue.receive(name, seat.machine.start(world.now, world.entropy()))
    return seat.machine


def test_a_person_says_yes_where_the_rescue_is_gathered() -> None:
    world, _, rescue = asked()
    ann = device(rescue, "ann")
    assert ann.views[rescue.subject.request_id].subject.spend == rescue.subject.spend
    rescue.receive("ann", ann.says(rescue.subject.request_id, True, world.now, world.entropy()))
    for _ in range(3):
        rescue.greet("node0", "node1")
    assert rescue.state == "final"
    rescue.receive("ann", ann.tick(world.now, world.entropy()))
    assert ann.views[rescue.subject.request_id].is_delivered


def test_nobody_elses_yes_rescues_anything() -> None:
    world, _, rescue = asked()
    eve = device(rescue, "eve")
    rescue.receive("eve", eve.says(rescue.subject.request_id, True, world.now, world.entropy()))
    for _ in range(3):
        rescue.greet("node0", "node1")
    rescue.receive("eve", eve.tick(world.now, world.entropy()))
    assert len(eve.views[rescue.subject.request_id].acknowledged_nodes()) == 2, (
        "they heard it, and it counts for nothing"
    )
    assert rescue.state == "open"
    assert not any(signed_by(world, name) for name in world.node_names)


def yes_of(world: RescueWorld, who: str, subject: Subject, **other: bytes) -> PersonRelay:
    """Return a party's signed approval of this request or another."""
    ids = {"wallet_id": subject.wallet.wallet_id, "request_id": subject.request_id, **other}
    message_signer = MessageSigner(world.seats[who].identity, world.roster.cluster_id, world.entropy()[:16])
    said = ApproverReply(other.get("spend_id", subject.spend_id), True, world.now.wall_ms)
    ids.pop("spend_id", None)
    to, until_ms = world.seats["node0"].identity.public, world.now.wall_ms + HOUR_MS
    return PersonRelay(message_signer.send(Kind.PERSON_SAYS, to, said, expires_at_ms=until_ms, **ids))


def test_whoever_gathers_brings_no_other_word_than_a_yes_to_this_rescue() -> None:
    world, wallet = lost(policy=ASKS_ANN)
    rescue = gathered(world, wallet)
    subject, other = rescue.subject, b"?" * 32
    ids = {"wallet_id": wallet.wallet_id, "request_id": subject.request_id}
    public, node = world.seats["node0"].identity.public, world.node("node1")
    lies = {
        "person-stranger": yes_of(world, "node0", subject),
        "person-request": yes_of(world, "ann", subject, request_id=other),
        "person-wallet": yes_of(world, "ann", subject, wallet_id=other),
        "person-spend": yes_of(world, "ann", subject, spend_id=other),
    }
    for code, relay in lies.items():
        assert not kinds(said_by(world, "node0", "node1", Kind.PERSON_RELAY, relay, **ids))
        assert node.complaints.counts[public, code] == 1
    unknown = said_by(
        world, "node0", "node1", Kind.PERSON_RELAY, lies["person-request"], **{**ids, "request_id": other}
    )
    assert not kinds(unknown)
    assert not node.signing.tickets.people.of(
        subject.spend_id, subject.psbt_id, world.now.wall_ms, begun=False, freezes=0
    )


def test_whoever_gathers_carries_no_word_about_an_everyday_spend() -> None:
    world = RescueWorld(ASKS_ANN, people=PEOPLE)
    wallet = world.make_wallet()
    view = world.request(wallet, payment(wallet, script=STRANGER, amount_sats=20_000))
    assert world.run(lambda: view.subject.request_id in world.node("node1").signing.tickets.whole)
    world.stop("coord")
    world.open("node0", "node1")
    ids = {"wallet_id": wallet.wallet_id, "request_id": view.subject.request_id}
    relay = yes_of(world, "ann", view.subject)
    assert not kinds(said_by(world, "node0", "node1", Kind.PERSON_RELAY, relay, **ids))
    counts = world.node("node1").complaints.counts
    assert counts[world.seats["node0"].identity.public, "rescue-only"] == 1


def test_a_nodes_rescue_is_refused_once_the_policy_knows_no_rescue() -> None:
    """The request would pass as an ordinary spend, but a node may not request one."""
    friends = f'{STRANGER.hex()}", "script:{RESCUE.hex()}'
    everyday = POLICY.replace(STRANGER.hex(), friends).replace("50_000sat", "unlimited")
    policy = everyday.replace("60_000sat", "900_000sat")
    world, wallet = lost(policy=policy)
    rescue = gathered(world, wallet)
    without = "".join(line for line in policy.splitlines(True) if not line.startswith("rescue:"))
    for name in ("node0", "node1"):
        world.adopt(name, without)
    for _ in range(3):
        rescue.tick()
    verdicts = [
        ticket.judgement.codes
        for n in ("node0", "node1")
        for ticket in world.node(n).signing.tickets.whole.values()
    ]
    assert verdicts == [("request-no-rescue",)] * 2
    assert not any(signed_by(world, name) for name in world.node_names)
