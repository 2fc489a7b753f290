"""Records archived by a snapshot still count for budgets, grants, rejections and the owner's short ids."""

from __future__ import annotations

import contextlib
import sqlite3
import tracemalloc
from collections.abc import Iterator
from pathlib import Path

import pytest
from msgspec.structs import replace
from worlds.codes import has_code
from worlds.company import HEAD, PEOPLE
from worlds.policed import PolicedWorld
from worlds.quorums import HOUR_MS, Quorums
from worlds.spends import STRANGER, payment
from worlds.twins import unlike
from worlds.wire import honest
from worlds.world import ScriptedJudge, World

from cluster.admin.node_handler import NodeHandler
from cluster.errors import StateError, StorageFault
from cluster.io.storage.archive import Archive
from cluster.io.storage.index import Index
from cluster.io.storage.store import Store
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.kinds import Decision, Kind, SignedMessage
from cluster.protocol.records.journal import ComplaintRecord, SignedRecord
from cluster.protocol.records.listed import MemoryLog
from cluster.protocol.records.log import Head, Record
from cluster.protocol.records.snapshots import SnapshotRecord
from cluster.protocol.records.standing import snapshot_of
from cluster.protocol.records.table import note, read
from cluster.protocol.requests.subject import Subject
from cluster.signer.judge.books import Books
from cluster.signer.node.owner_commands import Answer, ClockConfirmed
from policy.budget.bookings import EVER_MS

MINUTE_MS = 60_000


def asks(subject: Subject, said: bool | None) -> Decision:
    if said is None:
        return Decision.ASK
    return Decision.APPROVE if said else Decision.REFUSE


# An open request that is older than a snapshot is found twice.


def test_an_open_request_is_found_once_after_a_snapshot() -> None:
    world = World(judges=lambda name: ScriptedJudge(name, asks))
    wallet = world.make_wallet()
    request_id = world.request(wallet, payment(wallet)).subject.request_id
    assert world.run(lambda: bool(world.node("node0").questions(world.now)))
    handler = NodeHandler(world.node("node0"), encode(world.roster), world.watch.judges["node0"])
    find = {"do": "find", "prefix": request_id.hex()[:16]}
    before, _ = handler.handle(find, world.now, world.entropy())
    assert len(before.found) == 1
    world.snapshot("node0", kept_ms=HOUR_MS)
    after, _ = handler.handle(find, world.now, world.entropy())
    assert len(after.found) == 1, "`assent approve`, `reject` and `show` say: several ids start with it"


def test_a_request_that_was_put_away_is_found_by_its_whole_id() -> None:
    world = World()
    wallet = world.make_wallet()
    view = world.request(wallet, payment(wallet))
    assert world.run(lambda: view.final is not None)
    world.run(ms=3_000)
    handler = NodeHandler(world.node("node0"), encode(world.roster), world.watch.judges["node0"])
    world.advance(25 * HOUR_MS)
    world.run(ms=3_000)
    found = []
    for _ in range(2):
        for length in (16, 64):
            prefix = view.subject.request_id.hex()[:length]
            found.append(
                len(handler.handle({"do": "find", "prefix": prefix}, world.now, world.entropy())[0].found)
            )
        world.snapshot("node0", kept_ms=HOUR_MS)
    assert view.subject.request_id not in world.node("node0").signing.tickets.ended
    assert found == [1, 1, 1, 1]


# A rejection of a request that the node never judged, because it was in quarantine or not yet proven.


class Unvouched(PolicedWorld):
    vouched = False


def unjudged(policy: str) -> tuple[Unvouched, bytes, object]:
    world = Unvouched(policy, people=PEOPLE)
    wallet = world.make_wallet()
    world.run(ms=5_000)
    world.hook = lambda e: [] if e.addressee == "node0" and e.kind is Kind.HEAD_RELAY else [e]
    world.restart("node0")
    view = world.request(wallet, payment(wallet, script=STRANGER), life_ms=30 * MINUTE_MS)
    request_id = view.subject.request_id
    assert world.run(lambda: world.node("node0").ticket(request_id) is not None)
    assert world.node("node0").ticket(request_id).judged is None
    return world, request_id, wallet


def later(world: Unvouched, *, snapshot: bool) -> None:
    world.advance(31 * MINUTE_MS)
    world.run(ms=5_000)
    world.hook = honest
    world.run(ms=20_000)
    world.advance(2 * HOUR_MS)
    world.run(ms=5_000)
    if snapshot:
        world.snapshot("node0", kept_ms=HOUR_MS)
    world.restart("node0")
    world.run(ms=20_000)


@pytest.mark.parametrize("snapshot", [False, True])
def test_an_owners_no_outlives_a_snapshot_though_the_request_was_never_judged(snapshot: bool) -> None:
    world, request_id, wallet = unjudged(HEAD + "    then: {ask: owner}\n")
    world.answer("node0", Answer(request_id, False))
    later(world, snapshot=snapshot)
    again = world.request(wallet, payment(wallet, script=STRANGER), "again").subject.request_id
    assert world.run(lambda: world.node("node0").ticket(again) is not None)
    world.run(ms=3_000)
    assert world.node("node0").ticket(again).judgement.codes == ("policy-owner-no",)


@pytest.mark.parametrize("snapshot", [False, True])
def test_a_persons_no_outlives_a_snapshot_though_the_request_was_never_judged(snapshot: bool) -> None:
    world, request_id, wallet = unjudged(HEAD + "    then: {wait: {delay: 2h, cancel: [board]}}\n")
    world.says("bob", request_id, False)
    world.run(ms=3_000)
    assert world.node("node0").signing.tickets.precedents.rejections.spend_ids
    later(world, snapshot=snapshot)
    again = world.request(wallet, payment(wallet, script=STRANGER), "again").subject.request_id
    assert world.run(lambda: world.node("node0").ticket(again) is not None)
    world.run(ms=3_000)
    assert world.node("node0").ticket(again).judgement.decision is Decision.REFUSE


@pytest.mark.parametrize("who", ["owner", "bob"])
@pytest.mark.parametrize("is_asked_again", [False, True])
def test_an_approval_to_a_request_never_judged_goes_with_its_spend(who: str, is_asked_again: bool) -> None:
    world, request_id, wallet = unjudged(HEAD + "    then: {wait: {delay: 9h, cancel: [board]}}\n")
    if who == "owner":
        world.answer("node0", Answer(request_id, True))
    else:
        world.says(who, request_id, True)
    world.run(ms=3_000)
    world.advance(31 * MINUTE_MS)
    world.run(ms=5_000)
    world.hook = honest
    world.advance(2 * HOUR_MS)
    world.run(ms=20_000)
    if is_asked_again:
        world.request(wallet, payment(wallet, script=STRANGER), "again")
        world.run(ms=3_000)
    world.snapshot("node0", kept_ms=HOUR_MS)
    assert unlike(world) == ""
    assert (request_id in world.node("node0").signing.tickets.ended) is is_asked_again


# A request judged in the same step as a snapshot must see the newest bookings.

VELOCITY = f"""\
schema: 1
name: windows
network: regtest
evil_nodes: 0
lists:
  friends: ["script:{STRANGER.hex()}"]
limits:
  fee: {{max: 5_000sat, max_share: unlimited}}
  amount: {{sent: %s}}
  velocity: [{{window: %s, sum: 150_000sat}}]
tiers:
  - name: small
    when: {{pays_only: [friends, own], sent_up_to: 10_000sat}}
    then: ask
  - name: friends
    when: {{pays_only: [friends, own]}}
    then: approve
"""


@pytest.mark.parametrize("snapshot", [False, True])
def test_a_policy_that_takes_force_in_the_step_of_a_snapshot_sees_all_that_was_signed(snapshot: bool) -> None:
    q = Quorums(VELOCITY % ("80_000sat", "1h"))
    # Of 150,000 sat each node's part is 2/3.
    world = q.world
    world.propose_policy("node0", VELOCITY % ("90_000sat", "7d"))  # looser in one thing, so it waits
    assert world.node("node0").policies.own.pending
    world.advance(20 * HOUR_MS)
    world.run(ms=5_000)
    assert q.pays(("node0", "node1"), q.psbt(70_000, 1))
    world.advance(3 * HOUR_MS)
    world.run(ms=5_000)
    assert q.codes("node0", q.psbt(5_000, 2)) != ()  # it waits for its owner
    digest = world.node("node0").judge.digest_for(q.wallet.wallet_id)
    # The change is due and the machine is idle: `Driver._poll` does idle work before the due tick.
    node = world.node("node0")
    [change] = node.policies.own.pending.values()
    world.advance(node.policies.own.standing(change, node.judge.budget_time(world.now)).wait_ms - 1_000)
    q.evil.claim_caught_up("node0")
    world.advance(1_000)
    if snapshot:
        world.snapshot("node0", kept_ms=HOUR_MS)
    world.run(ms=5_000)
    assert world.node("node0").judge.digest_for(q.wallet.wallet_id) != digest
    assert "policy-velocity-sum" in q.codes("node0", q.psbt(70_000, 3))


# A grant is refilled when a spend that used it is signed again without it.

GRANTED = """\
schema: 1
name: granted
network: regtest
limits:
  fee: {max: 5_000sat, max_share: unlimited}
  amount: {sent: unlimited}
  velocity: unlimited
tiers:
  - name: rent
    when: {pays_only: anyone}
    then: ask
"""


@pytest.mark.parametrize("snapshot", [False, True])
def test_a_grant_is_not_refilled_by_asking_again_for_what_it_paid(snapshot: bool) -> None:
    q = Quorums(GRANTED)
    for node in ("node0", "node1"):
        q.grant(node, 50_000, must_sign="role0")
    paid = q.psbt(49_500, 1)
    assert q.pays(("node0", "node1"), paid)
    q.world.advance(HOUR_MS)
    q.world.run(ms=3_000)
    for node in ("node0", "node1"):
        q.grant(node, 60_000, script=b"\x00\x14" + b"\x42" * 20, must_sign="role0")
    assert q.pays(("node0", "node1"), q.psbt(1_000, 2, script=b"\x00\x14" + b"\x42" * 20))
    q.world.advance(HOUR_MS)
    q.world.run(ms=3_000)
    if snapshot:
        q.world.snapshot("node0")
    q.world.restart("node0")
    # The clock is untrusted, so no grant applies. The owner is asked again and approves.
    subject, request = q.request(paid)
    q.propose("node0", request)
    q.world.answer("node0", Answer(subject.request_id, True))
    assert "node0" in q.order(("node0", "node1"), subject, request)
    q.world.answer("node0", ClockConfirmed())
    assert q.codes("node0", q.psbt(49_500, 3)) != (), "the grant was used up"


# The disk.


def on_disk(path: Path, *, days: int) -> tuple[bytes, int]:
    """Write a node's database with three old spends before its snapshot. Return the wallet id and the second's
    position.

    The first spend is always kept because it marks addresses as used, and the last because it is the newest.
    """
    world = PolicedWorld(VELOCITY % ("80_000sat", "7d"), 2, 2)
    wallet = world.make_wallet()
    for amount_sats in (20_000, 30_000, 40_000):
        psbt = payment(wallet, script=STRANGER, amount_sats=amount_sats, label=str(amount_sats))
        view = world.request(wallet, psbt)
        assert world.run(lambda view=view: view.final is not None)
        world.run(ms=3_000)
    world.advance(days * 24 * HOUR_MS)
    world.run(ms=3_000)
    world.snapshot("node0", kept_ms=HOUR_MS)
    disk = world.seats["node0"].disk
    with Store.create(path) as store:
        store.append(disk)
        [_, second, _] = [height for height, record in enumerate(disk) if record.kind == "signed"]
        assert (second in store.snapshot.standing) == (days < 7)
    return wallet.wallet_id, second


def books_of(archive: Archive) -> Books:
    """Load the bookings as a node does at start-up."""
    books = Books(archive)
    for record, _ in archive.standing():
        entry = read(record)
        if isinstance(entry, SignedRecord):
            books.add(entry, record.wallet_id)
        elif isinstance(entry, SnapshotRecord):
            books.put_away(entry.booked)
    return books


def paid(path: Path, wallet_id: bytes) -> tuple[int, bool]:
    """Return the all-time number of spends, and whether the payee is known."""
    with Store.open(path) as store, contextlib.closing(Archive(store)) as archive:
        books = books_of(archive)
        known = books.of(wallet_id, 2**62).paid_before(STRANGER, bytes(32))
        return books.of(wallet_id, EVER_MS).size, known


@pytest.mark.parametrize("days", [1, 30])
def test_a_lost_index_refills_no_budget(tmp_path: Path, days: int) -> None:
    path = tmp_path / "node.db"
    wallet_id, _ = on_disk(path, days=days)
    assert paid(path, wallet_id) == (3, True)
    with contextlib.closing(sqlite3.connect(path.with_name("node.db.index"), isolation_level=None)) as index:
        index.execute("DELETE FROM found")
    assert paid(path, wallet_id)[0] == 3
    path.with_name("node.db.index").unlink()
    assert paid(path, wallet_id) == (3, True)


def test_an_index_that_cannot_grow_stops_the_process_and_is_made_again(tmp_path: Path) -> None:
    path = tmp_path / "node.db"
    on_disk(path, days=30)
    with contextlib.closing(Index(path)) as index:
        index._connection.execute("PRAGMA max_page_count = 1")  # as a full disk
        with pytest.raises(StorageFault, match="full", check=has_code("index-unwritable")):
            index.add([(bytes([i]) * 17, i) for i in range(250)], Head(250, bytes(32)))
    with contextlib.closing(Index(path)) as index:
        assert index.upto == Head()


@pytest.mark.parametrize("page", [1, 2])
def test_an_index_with_a_damaged_page_is_made_again(tmp_path: Path, page: int) -> None:
    path = tmp_path / "node.db"
    wallet_id, _ = on_disk(path, days=30)
    assert paid(path, wallet_id) == (3, True)
    index = path.with_name("node.db.index")
    content = bytearray(index.read_bytes())
    assert len(content) >= 4096 * 3
    content[4096 * page : 4096 * (page + 1)] = b"\xa5" * 4096
    index.write_bytes(content)
    assert paid(path, wallet_id) == (3, True)


@pytest.mark.parametrize("days", [1, 30])
def test_a_flipped_bit_in_an_old_booking_changes_no_budget(tmp_path: Path, days: int) -> None:
    """Records that count are verified at start-up. Those in a longer window are verified when read."""
    path = tmp_path / "node.db"
    wallet_id, second = on_disk(path, days=days)
    with contextlib.closing(sqlite3.connect(path, isolation_level=None)) as database:
        query = "SELECT sql FROM sqlite_master WHERE name = 'record_is_never_changed'"
        [trigger] = database.execute(query).fetchone()
        [body] = database.execute("SELECT body FROM record WHERE height = ?", (second,)).fetchone()
        database.execute("DROP TRIGGER record_is_never_changed")
        entry = read(Record("signed", wallet_id, body))
        assert isinstance(entry, SignedRecord)
        altered = encode(replace(entry, budget_ms=entry.budget_ms ^ 1 << 33))
        database.execute("UPDATE record SET body = ? WHERE height = ?", (altered, second))
        database.execute(trigger)
    with pytest.raises((StateError, StorageFault)):
        paid(path, wallet_id)


# The first snapshot of a large record log.


def test_a_snapshot_holds_no_whole_chain_in_memory() -> None:
    """The first snapshot after an upgrade reads every record, and must not hold a 5 GB log in memory."""

    def placed(count: int) -> Iterator[tuple[Record, Head]]:
        for height in range(count):
            message = SignedMessage(bytes(10_000), bytes(64))
            yield note(ComplaintRecord(0, bytes(32), "x", (message,))), Head(height + 1, bytes(32))

    tracemalloc.start()
    snapshot_of(placed(2_000), Head(2_000, bytes(32)), lambda *_: False, at_ms=0)
    peak = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()
    assert peak < 5_000_000, "of 20 MB"


# A long run.


def test_a_running_node_lets_go_of_old_bookings() -> None:
    q = Quorums(VELOCITY % ("80_000sat", "1h"))
    wallet_id = q.wallet.wallet_id
    assert q.pays(("node0", "node1"), q.psbt(20_000, 1))
    [kept] = [read(one) for one in q.world.seats["node0"].disk if one.kind == "signed"]
    books = Books(MemoryLog())
    for hour in range(100):
        at_ms = hour * HOUR_MS
        coin = (bytes(32), hour)
        entry = replace(kept, spend_id=hour.to_bytes(32, "big"), budget_ms=at_ms, outpoints=(coin,))
        books.add(entry, wallet_id)
        assert books.of(wallet_id, at_ms - HOUR_MS).usage(at_ms - HOUR_MS).count == min(hour + 1, 2)
        if hour % 20 == 19:
            since = books.choose(lambda _, at_ms=at_ms: at_ms - HOUR_MS, frozenset(), at_ms)
            books.put_away(since.items())
    assert books.of(wallet_id, 99 * HOUR_MS).size < 5


def test_a_node_does_not_start_from_a_log_with_a_request_but_without_its_wallet():
    world = World()
    wallet, disk = world.make_wallet(), world.seats["node0"].disk
    height = len(disk)
    request_id = world.request(wallet, payment(wallet, script=STRANGER)).subject.request_id
    assert world.run(lambda: world.node("node0").ticket(request_id))
    del disk[:height]
    with pytest.raises(ValueError, match="the request's wallet is unknown"):
        world.restart("node0")
