"""Peers, coordinators and replayed messages cannot use log heads to cause false alarms or starvation."""

from __future__ import annotations

from itertools import combinations

import msgspec
import pytest
from worlds.evil import EvilCoordinator, resigned
from worlds.older_disks import (
    MINUTE_MS,
    Answers,
    Unvouched,
    head_of,
    lived,
    made,
    put_back,
    quarantine,
    sign,
    signed_of,
)
from worlds.spends import payment
from worlds.values import replace
from worlds.wire import Envelope, Hook, honest

from cluster.protocol.messages.codec import Message, MessageSigner, header_of
from cluster.protocol.messages.heads import MAX_WALLETS, TAG_BYTES, Heartbeat, WalletBeat
from cluster.protocol.messages.kinds import MAX_NODES, Beats, HeadAsk, HeadRelay, Kind, SignedMessage
from cluster.protocol.messages.statements import statement_of
from cluster.protocol.messages.types import MESSAGE_LIFE_MS
from cluster.protocol.records.signer.clocks import RecoveredRecord
from cluster.protocol.records.signer.heads import LineageRecord, PeerHeads
from cluster.protocol.records.table import note, read
from cluster.protocol.requests.approvals import CLOCK_SKEW_MS
from cluster.signer.node.owner_commands import QuarantineEnded
from cluster.signer.peers.answer_rate import LIVES_ANSWERED
from cluster.signer.peers.heads import ANSWER_EVERY_MS, REBUILT_MS
from cluster.signer.peers.heartbeats import KEEP_BYTES, KEEP_EVERY_MS, MAX_SETTLED
from cluster.signer.peers.lives import ROLLED_BACK, TWO_LIVES
from curve import tagged_hash


def heartbeat(evil: EvilCoordinator, name: str) -> Heartbeat:
    """The newest heartbeat of a node."""
    said = evil.opened(name, evil.world.seats[name].said)
    return [message.body for message in said if isinstance(message.body, Heartbeat)][-1]


def is_beat(message: Message) -> bool:
    return message.header.kind is Kind.HEARTBEAT


def test_what_a_node_said_in_another_cluster_puts_it_into_no_quarantine() -> None:
    """A seed phrase used in two clusters is one identity, and a peer in both has messages from both."""
    liar = Answers()
    message_signer = MessageSigner(liar.world.seats["node0"].identity, b"elsewhere".ljust(32), b"life" * 4)
    further = msgspec.structs.replace(heartbeat(liar.evil, "node0"), chain_height=10_000)
    strange = message_signer.send(
        Kind.HEARTBEAT,
        liar.evil.message_signer.public,
        further,
        expires_at_ms=liar.world.now.wall_ms + 60_000,
    )
    liar.send("node1", strange)
    assert quarantine(liar.world) is None
    assert "letter-cluster" in liar.complaints
    assert not liar.settled, "it is no answer either"


def test_a_heartbeat_of_another_cluster_is_none_here() -> None:
    world, _ = made()
    world.run(ms=20_000)
    evil, node = EvilCoordinator(world), world.seats["node1"].identity
    message_signer = MessageSigner(node, b"elsewhere".ljust(32), b"life" * 4)
    further = msgspec.structs.replace(heartbeat(evil, "node1"), chain_height=10_000)
    strange = message_signer.send(
        Kind.HEARTBEAT, evil.message_signer.public, further, expires_at_ms=world.now.wall_ms + 60_000
    )
    evil.tell("node0", Kind.BEATS, Beats((strange,)))
    peer = world.node("node0").beats.peers[node.public]
    assert b"life" * 4 not in {said.boot_id for said in peer.lives.statements}
    assert {code for _, code in world.node("node0").complaints.counts} == {"letter-cluster"}


def padded(evil: EvilCoordinator, height: int) -> SignedMessage:
    """Return a heartbeat signed by node1, padded with invented wallets and echoes, that claims ever more activity."""
    world, true = evil.world, heartbeat(evil, "node1")
    body = msgspec.structs.replace(
        true,
        chain_height=true.chain_height + height,
        deeds=true.deeds + height,
        wallets=tuple(WalletBeat(bytes([i]) * 32, bytes(32), False) for i in range(MAX_WALLETS)),
        echoes=(b"nobody's",) * MAX_NODES,
    )
    message_signer = MessageSigner(
        world.seats["node1"].identity, world.roster.cluster_id, b"evil" + height.to_bytes(12, "big")
    )
    return message_signer.send(
        Kind.HEARTBEAT, evil.message_signer.public, body, expires_at_ms=world.now.wall_ms + 60_000
    )


def test_a_node_that_fills_up_its_heartbeats_fills_no_disk() -> None:
    world, _ = made()
    world.run(ms=20_000)
    evil, node, minutes = EvilCoordinator(world), world.seats["node1"].identity.public, 20
    before = len(world.seats["node0"].disk)
    for second in range(0, 60 * minutes, 10):
        evil.tell("node0", Kind.BEATS, Beats((padded(evil, second + 1),)))
        world.run(ms=10_000)
    heads = [read(record) for record in world.seats["node0"].disk[before:] if record.kind == "peer-head"]
    sizes = [
        len(head.letter.letter)
        for entry in heads
        if isinstance(entry, PeerHeads)
        for head in entry.heads
        if head.node == node
    ]
    assert len(sizes) > 1, "it is written down all the same"
    assert max(sizes) > 5 * KEEP_BYTES
    assert sum(sizes) <= KEEP_BYTES * minutes * 60_000 // KEEP_EVERY_MS + max(sizes)


@pytest.mark.parametrize("life", ["same", "earlier"])
def test_a_heartbeat_that_was_kept_back_speaks_for_nobody(life: str) -> None:
    """Otherwise the peer's newest heartbeat would not be echoed, and the peer would look stale to everyone."""
    world, _ = made()
    world.run(ms=20_000)
    evil, node = EvilCoordinator(world), world.seats["node1"].identity
    silent = msgspec.structs.replace(heartbeat(evil, "node1"), echoes=())
    old, new = (MessageSigner(node, world.roster.cluster_id, life) for life in (b"old!" * 4, b"new!" * 4))

    def says(message_signer: MessageSigner, height: int) -> SignedMessage:
        body = msgspec.structs.replace(silent, chain_height=silent.chain_height + height)
        return message_signer.send(
            Kind.HEARTBEAT, evil.message_signer.public, body, expires_at_ms=world.now.wall_ms + 60_000
        )

    first, kept_back = says(old, 1), says(old if life == "earlier" else new, 2)
    newest = says(new, 3)
    for beat in (first, newest, kept_back):
        evil.tell("node0", Kind.BEATS, Beats((beat,)))
    world.run(ms=10_000)
    tag = tagged_hash("assent/heartbeat", newest.signature)[:TAG_BYTES]
    assert heartbeat(evil, "node0").echoes[1] == tag
    assert world.node("node0").beats.peers[node.public].doubt is None


def test_questions_of_earlier_lives_do_not_use_up_the_answers_of_this_one() -> None:
    world, _ = made()
    evil = EvilCoordinator(world)

    def ask(life: bytes, at_ms: int) -> SignedMessage:
        message_signer = MessageSigner(world.seats["node1"].identity, world.roster.cluster_id, life)
        return message_signer.send(
            Kind.HEAD_ASK, evil.message_signer.public, HeadAsk(1), expires_at_ms=at_ms + MESSAGE_LIFE_MS
        )

    def answered(asked: SignedMessage) -> bool:
        told = evil.tell("node0", Kind.HEAD_RELAY, HeadRelay(int(Kind.HEAD_ASK), asked))
        return any(message.header.kind is Kind.HEAD_SAID for message in told)

    old = [ask(bytes([life]) * 16, world.now.wall_ms) for life in range(1, LIVES_ANSWERED + 1)]
    world.advance(MESSAGE_LIFE_MS + CLOCK_SKEW_MS + ANSWER_EVERY_MS)
    assert not any(answered(asked) for asked in old)
    assert answered(ask(b"now!" * 4, world.now.wall_ms))


def test_a_question_of_an_earlier_life_repeated_without_end_leaves_the_present_one_its_answer() -> None:
    """This holds however late it expires, as when it comes from a boot whose clock was ahead."""
    world, _ = made()
    evil = EvilCoordinator(world)

    def answered(life: bytes, attempt: int) -> bool:
        message_signer = MessageSigner(world.seats["node1"].identity, world.roster.cluster_id, life)
        asked = message_signer.send(
            Kind.HEAD_ASK,
            evil.message_signer.public,
            HeadAsk(attempt),
            expires_at_ms=world.now.wall_ms + MINUTE_MS,
        )
        told = evil.tell("node0", Kind.HEAD_RELAY, HeadRelay(int(Kind.HEAD_ASK), asked))
        return any(message.header.kind is Kind.HEAD_SAID for message in told)

    for attempt in (1, 2, 3):
        world.advance(ANSWER_EVERY_MS)
        assert sum(answered(b"past" * 4, 9) for _ in range(50)) <= 1
        assert answered(b"now!" * 4, attempt)


# A malicious coordinator alongside an honest one that relays everything.


def lived_often(lives: int) -> tuple[Unvouched, dict[str, list[SignedMessage]]]:
    """Return a world with two coordinators and two restarted nodes, and a heartbeat from each earlier boot."""
    world = Unvouched(2, 3, coordinators=("coord", "other"))
    world.make_wallet()
    ended: dict[str, list[SignedMessage]] = {"node0": [], "node1": []}
    for _ in range(lives):
        world.run(ms=12_000)
        for name, beats in ended.items():
            evil = EvilCoordinator(world)
            said = evil.opened(name, world.seats[name].said[-40:])
            beats.append([message.signed for message in said if is_beat(message)][-1])
            world.stop(name)
            world.restart(name)
    world.run(ms=30_000)
    return world, ended


def spoke(world: Unvouched, name: str) -> None:
    """Wait until this node has sent its next heartbeat and received the reply."""
    newest = heartbeat(EvilCoordinator(world), name)
    world.run(lambda: heartbeat(EvilCoordinator(world), name) != newest, ms=10_000)
    world.run(ms=100)


def silent_ms(world: Unvouched) -> int:
    """Return the time since node0 and node1 last heard from each other, or since the start if they never did."""
    heard = [
        world.node(me).beats.peers[world.seats[other].identity.public].fresh_ms
        for me, other in (("node0", "node1"), ("node1", "node0"))
    ]
    return world.now.monotonic_ms - min(0 if one is None else one for one in heard)


def test_messages_of_lives_long_past_do_not_silence_two_nodes_for_good() -> None:
    """Each node could mistake the other's old boot for its current one and echo that, so neither would be echoed."""
    world, ended = lived_often(8)
    assert silent_ms(world) < 20_000
    evil = EvilCoordinator(world)
    spoke(world, "node1")
    for number in range(2):
        for me, other in (("node0", "node1"), ("node1", "node0")):
            evil.tell(me, Kind.BEATS, Beats((ended[other][number],)))
        spoke(world, "node1")
    world.run(ms=MINUTE_MS)
    assert silent_ms(world) < 20_000


def test_a_message_of_a_past_life_repeated_hides_nobody_who_starts() -> None:
    world, ended = lived_often(2)
    for name in world.node_names:
        world.stop(name)
    world.run(ms=MINUTE_MS)
    for name in world.node_names:
        world.restart(name)
    evil = EvilCoordinator(world)
    for _ in range(120):
        for me, other in (("node0", "node1"), ("node1", "node0")):
            evil.tell(me, Kind.BEATS, Beats((ended[other][-1],)))
        world.run(ms=500)
    assert silent_ms(world) < 20_000


def test_what_an_owner_settled_of_a_peer_is_not_found_again_at_the_next_start() -> None:
    """The stopped boot had reached a greater height than the running one."""
    world, _ = made()
    world.run(ms=20_000)
    evil = EvilCoordinator(world)
    peer = world.seats["node1"].identity

    def says(life: bytes, sequence: int, height: int) -> None:
        """A heartbeat that echoes the newest one of node0."""
        beats = [message for message in evil.opened("node0", world.seats["node0"].said) if is_beat(message)]
        tag = tagged_hash("assent/heartbeat", beats[-1].signed.signature)[:TAG_BYTES]
        body = msgspec.structs.replace(
            heartbeat(evil, "node1"), chain_height=height, deeds=height, echoes=(tag,) * 3
        )
        message_signer = MessageSigner(peer, world.roster.cluster_id, life)
        for _ in range(sequence):
            signed = message_signer.send(
                Kind.HEARTBEAT, evil.message_signer.public, body, expires_at_ms=world.now.wall_ms + 60_000
            )
        evil.tell("node0", Kind.BEATS, Beats((signed,)))
        world.run(ms=KEEP_EVERY_MS)

    def doubt() -> str:
        doubted = world.node("node0").beats.peers[peer.public].doubt
        return "" if doubted is None else doubted.code

    says(b"gone" * 4, 1, 1000)
    says(b"stay" * 4, 1, 990)
    assert doubt() == ROLLED_BACK
    world.answer("node0", QuarantineEnded(peer.public))
    says(b"stay" * 4, 2, 991)
    assert doubt() == ""
    world.restart("node0")
    says(b"stay" * 4, 3, 992)
    says(b"stay" * 4, 4, 993)
    assert doubt() == ""
    says(b"gone" * 4, 2, 1000)
    says(b"stay" * 4, 5, 993)
    assert doubt() == TWO_LIVES, "but what goes on is found"


def test_a_peer_that_is_doubted_and_settles_it_itself_for_ever_fills_no_disk() -> None:
    world, _ = made()
    world.run(ms=20_000)
    evil = EvilCoordinator(world)
    echo = heartbeat(evil, "node1")
    before = len(world.seats["node0"].disk)
    for round_ in range(3 * MAX_SETTLED):
        messages = []
        for life in range(3):  # two heads of one record log, and then a new lineage
            message_signer = MessageSigner(
                world.seats["node1"].identity, world.roster.cluster_id, bytes([round_, life]) * 8
            )
            lineage = round_ + (life == 2)
            body = msgspec.structs.replace(echo, lineage=lineage, chain_height=10**6)
            messages.append(
                message_signer.send(
                    Kind.HEARTBEAT, evil.message_signer.public, body, expires_at_ms=world.now.wall_ms + 60_000
                )
            )
        evil.tell("node0", Kind.BEATS, Beats(tuple(messages)))
    doubt = world.node("node0").beats.peers[world.seats["node1"].identity.public].doubt
    assert doubt is not None
    assert doubt.code == ROLLED_BACK, "and its owner's word still ends it"
    assert len(world.seats["node0"].disk) - before == 2 * MAX_SETTLED + 1
    world.answer("node0", QuarantineEnded(world.seats["node1"].identity.public))


def test_a_recovered_node_says_nothing_of_its_chain_before_it_knows_its_lineage() -> None:
    """Else two heads at one height, each honest, would be evidence against it."""
    world, wallet, disk = lived(1)
    kinds = {"wallet", "copy-confirmed", "wallet-complete"}
    kept = [record for record in disk if record.kind in kinds]
    world.request(wallet, payment(wallet, label="asked meanwhile"))
    already = len(world.seats["node0"].said)
    put_back(world, "node0", [note(RecoveredRecord(world.now.wall_ms, confirmed=False)), *kept])
    world.run(ms=30_000)
    evil = EvilCoordinator(world)
    bodies = [message.body for message in evil.opened("node0", world.seats["node0"].said[already:])]
    lineages = {body.lineage for body in bodies if hasattr(body, "lineage")}
    assert lineages == {world.node("node0").heads.lineage}
    assert not signed_of(world, "node0")


def test_a_node_that_is_recovered_twice_while_its_peers_are_hidden_begins_no_lineage_twice() -> None:
    """Otherwise the second boot would look like a rollback of the first, causing alarms and false evidence."""
    world, wallet, disk = lived(1)
    kinds = {"wallet", "copy-confirmed", "wallet-complete"}
    kept = [record for record in disk if record.kind in kinds]

    def recover() -> None:
        put_back(world, "node0", [note(RecoveredRecord(world.now.wall_ms, confirmed=False)), *kept])
        world.run(ms=2 * REBUILT_MS)

    def hidden(envelope: Envelope) -> list[Envelope]:
        kind = header_of(envelope.letter).kind
        return [] if kind is Kind.HEAD_RELAY and envelope.addressee == "node0" else [envelope]

    recover()
    first = world.node("node0").heads.lineage
    assert sign(world, wallet, "in the first")
    world.run(ms=MINUTE_MS)
    world.hook = hidden
    recover()
    assert world.node("node0").heads.lineage > first
    world.hook = honest
    world.run(ms=MINUTE_MS)
    assert quarantine(world) is None
    assert [notice.code for notice in world.seats["node1"].told] == []
    assert sign(world, wallet, "in the second")


@pytest.mark.parametrize(("behind_days", "apart_ms"), [(0, 1_000), (2_000, MINUTE_MS)])
def test_a_node_that_is_recovered_again_within_seconds_begins_no_lineage_twice(behind_days, apart_ms):
    """Or within minutes, where its clock is years behind."""
    world, _, disk = lived(1)
    kept = [record for record in disk if record.kind in {"wallet", "copy-confirmed", "wallet-complete"}]
    world.hook = hiding(HEADS)
    world.now = replace(world.now, wall_ms=world.now.wall_ms - behind_days * 24 * 60 * MINUTE_MS)
    lineages = []
    for _ in range(4):
        put_back(world, "node0", [note(RecoveredRecord(world.now.wall_ms, confirmed=False)), *kept])
        world.answer("node0", QuarantineEnded())
        lineages.append(world.node("node0").heads.lineage)
        world.run(ms=apart_ms)
    assert lineages == sorted(set(lineages))


@pytest.mark.parametrize("year", [1970, 2099, 9999])
def test_a_lineage_that_begins_by_an_absurd_clock_fits_a_message_with_a_margin(year: int) -> None:
    world, _, disk = lived(1)
    kept = [record for record in disk if record.kind in {"wallet", "copy-confirmed", "wallet-complete"}]
    world.advance((year - 1970) * 365 * 24 * 60 * MINUTE_MS + MINUTE_MS - world.now.wall_ms)
    put_back(world, "node0", [note(RecoveredRecord(world.now.wall_ms, confirmed=False)), *kept])
    world.answer("node0", QuarantineEnded())
    (begun,) = (body for body in map(read, world.seats["node0"].disk) if isinstance(body, LineageRecord))
    assert 0 < begun.lineage < 2**31 - 1_000_000


def test_a_node_that_is_recovered_twice_while_an_honest_peer_is_kept_blind_begins_no_lineage_twice() -> None:
    """One peer never saw the first boot and the other denies it, which would convict an honest node."""
    world, _, disk = lived(1)
    kept = [record for record in disk if record.kind in {"wallet", "copy-confirmed", "wallet-complete"}]

    def blind(envelope: Envelope) -> list[Envelope]:
        if envelope.kind is Kind.BEATS and envelope.addressee == "node1":
            return []
        denies = envelope.kind is Kind.HEAD_SAID and envelope.sender == "node2"
        return [resigned(world, envelope, statements=()) if denies else envelope]

    world.hook = blind
    already = len(world.seats["node0"].said)
    for _ in range(2):
        put_back(world, "node0", [note(RecoveredRecord(world.now.wall_ms, confirmed=False)), *kept])
        world.run(ms=2 * MINUTE_MS)
    opened = EvilCoordinator(world).opened("node0", world.seats["node0"].said[already:])
    said = [one for message in opened if (one := statement_of(message)) is not None]
    assert len({one.boot_id for one in said}) == 2
    assert not [one for one, two in combinations(said, 2) if one.place == two.place and one.head != two.head]


HEADS = frozenset({Kind.HEAD_ASK, Kind.HEAD_SAID, Kind.HEAD_RELAY})
BEATS = frozenset({Kind.HEARTBEAT, Kind.BEATS})


def hiding(kinds: frozenset[Kind]) -> Hook:
    """Return a coordinator that relays no messages of these kinds."""
    return lambda envelope: [] if envelope.kind in kinds else [envelope]


@pytest.mark.parametrize("hidden", [False, True])
def test_a_wallet_of_one_makes_no_old_store_good_for_the_others(hidden: bool) -> None:
    """`assent recover --from-store` then marks the budgets as exhausted. It starts no new log, and peers must vouch."""
    world, wallet, disk = lived(4)
    count = len(signed_of(world, "node1"))
    world.hook = hiding(HEADS) if hidden else honest
    stale = [*disk[:-20], note(RecoveredRecord(world.now.wall_ms, confirmed=False))]
    put_back(world, "node0", stale)
    world.run(ms=REBUILT_MS + 20_000)
    assert (quarantine(world) is None) is hidden
    assert not world.node("node0").heads.settled
    world.stop("node2")
    assert not sign(world, wallet, "with an old policy")
    assert len(signed_of(world, "node1")) == count


def test_no_peer_signs_with_a_chain_below_what_it_wrote_down_though_all_heartbeats_are_hidden() -> None:
    """The disk and the anchor were rolled back together. The restarted peer knows a height but has no echo."""
    world, wallet, disk = lived(6)
    count = len(signed_of(world, "node1"))
    world.stop("node2")
    world.hook = hiding(HEADS | BEATS)
    older = disk[:-16]
    put_back(world, "node0", older, head_of(older))
    put_back(world, "node1", world.seats["node1"].disk, head_of(world.seats["node1"].disk))
    world.run(ms=20_000)
    assert world.node("node0").heads.settled
    assert world.node("node1").heads.settled
    assert not sign(world, wallet, "with it", ms=2 * MINUTE_MS)
    assert len(signed_of(world, "node1")) == count
    peer = world.node("node1").beats.peers[world.seats["node0"].identity.public]
    assert peer.doubt is None, "a verdict of its earlier life could have come late"
    world.restart("node2")
    world.hook = honest
    world.run(ms=10_000)
    assert sign(world, wallet, "without it"), "a quorum without it is found"
