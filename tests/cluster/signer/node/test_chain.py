"""How a node uses its own chain backend: policy rules, payments made by others, and implausible reports."""

from __future__ import annotations

from pathlib import Path
from shutil import rmtree

import pytest
from msgspec import structs
from worlds.audits import audited, datadirs, rewritten
from worlds.policed import PolicedWorld
from worlds.spends import STRANGER, payment
from worlds.values import replace

from cluster.devices.client_views import SigningView
from cluster.io.storage.store import Store
from cluster.protocol.messages.codec import encode, header_of
from cluster.protocol.messages.kinds import Decision, Kind
from cluster.protocol.records.journal import RosterRecord, SignedRecord
from cluster.protocol.records.log import Record
from cluster.protocol.records.signer.sources import ChainFactsRecord
from cluster.protocol.records.table import note, read
from cluster.signer.judge.chain_report import ChainReport, Spent, WalletOnChain
from cluster.signer.judge.policy_judge import PolicyJudge
from cluster.signer.node.deciding.chain import SPLIT, STANDS_STILL, UNREQUESTED_SPEND, WENT_BACK
from cluster.signer.node.owner_commands import ClockConfirmed
from policy.budget.bookings import Scope
from policy.judging.facts import CoinFacts
from taproot import OutPoint, WalletPath, read_spend

HOUR_MS = 3_600_000
CLOCKS = {Kind.CLOCK_ASK, Kind.CLOCK_SAID, Kind.CLOCK_RELAY}
POLICY = f"""\
schema: 1
name: chained
network: regtest
lists:
  friends: ["script:{STRANGER.hex()}"]
limits:
  amount: {{sent: unlimited, keep: 50_000sat}}
  velocity: [{{window: 24h, sum: 400_000sat}}]
tiers:
  - name: friends
    when: {{pays_only: [friends, own]}}
    limits: {{confirmations: 6, coin_age: 1h, tip_within: 2h}}
    then: approve
"""


class Place:
    """A world in which one node, or every node, has a chain backend."""

    def __init__(self) -> None:
        self.world = PolicedWorld(POLICY)
        self.wallet = self.world.make_wallet()
        self.world.advance(2 * HOUR_MS)
        self.height = 1_000

    def news(self, *psbts: bytes, confirmations: int = 6, spends: tuple[Spent, ...] = ()) -> ChainReport:
        """Report the coins of these spends as confirmed, and as the wallet's whole balance."""
        at = CoinFacts(self.height - confirmations + 1, self.world.now.wall_ms - 2 * HOUR_MS)
        coins = {
            one.outpoint: one.amount_sats
            for psbt in psbts
            for one in read_spend(psbt, self.wallet.public).inputs
        }
        held = WalletOnChain(sum(coins.values()), dict.fromkeys(coins, at), spends)
        return ChainReport(
            "a node", self.height, b"\x11" * 32, self.world.now.wall_ms, {self.wallet.wallet_id: held}
        )

    def tell(self, news: ChainReport, *names: str) -> None:
        world = self.world
        for name in names or world.node_names:
            step = world.node(name).receive_chain(news, world.clock(name), world.entropy())
            world.perform(name, step)

    def judge(self, name: str) -> PolicyJudge:
        judge = self.world.watch.judges[name].inner
        assert isinstance(judge, PolicyJudge)
        return judge

    def ask(self, psbt: bytes) -> SigningView:
        view = self.world.request(self.wallet, psbt)
        self.world.run(lambda: view.final is not None or view.state == "refused", ms=30_000)
        return view

    def codes(self, view: SigningView) -> set[str]:
        return {code for one in view.nodes.values() if one.verdict is not None for code in one.verdict.codes}

    def pay(self, label: str, amount_sats: int = 20_000) -> bytes:
        return payment(self.wallet, script=STRANGER, amount_sats=amount_sats, label=label)


@pytest.fixture
def place() -> Place:
    return Place()


def test_without_a_source_rules_about_the_chain_refuse(place: Place) -> None:
    assert "policy-amount-keep" in place.codes(place.ask(place.pay("a")))


def test_with_one_they_judge_and_what_they_went_by_is_on_record(place: Place) -> None:
    psbt = place.pay("a")
    place.tell(place.news(psbt))
    assert place.ask(psbt).final is not None
    for name in place.world.node_names:
        bodies = [read(record) for record in place.world.seats[name].disk]
        signed = [one for one in bodies if isinstance(one, SignedRecord)]
        facts = [one for one in bodies if isinstance(one, ChainFactsRecord)]
        if signed:
            assert signed[0].height == facts[-1].height == 1_000
            assert (facts[-1].where, facts[-1].balance_sats) == ("a node", 100_000)


@pytest.mark.parametrize(
    ("amount_sats", "confirmations", "code"),
    [(60_000, 6, "policy-amount-keep"), (20_000, 5, "policy-confirmations")],
)
def test_what_the_chain_does_not_bear_out_is_refused(
    place: Place, amount_sats: int, confirmations: int, code: str
) -> None:
    psbt = place.pay("a", amount_sats)
    place.tell(place.news(psbt, confirmations=confirmations))
    assert code in place.codes(place.ask(psbt))


def test_what_was_signed_and_not_mined_yet_is_no_balance(place: Place) -> None:
    first, second = place.pay("a", 80_000), place.pay("b", 80_000)
    place.tell(place.news(first, second))
    assert place.ask(first).final is not None
    assert "policy-amount-keep" in place.codes(place.ask(second)), (
        "two coins less both payments are too little"
    )


def spent(place: Place, psbt: bytes, txid: bytes = b"\x77" * 32) -> Spent:
    spend = read_spend(psbt, place.wallet.public)
    coins = tuple((one.outpoint, one.amount_sats, one.script_pubkey) for one in spend.inputs)
    leaving = spend.sent_sats + spend.fee_sats
    return Spent(txid, spend.unsigned_tx, coins, leaving, spend.fee_sats, ())


def test_a_payment_that_a_node_never_heard_of_counts_and_alarms(place: Place) -> None:
    world, mine = place.world, place.pay("mine")
    place.tell(place.news(mine))
    assert place.ask(mine).final is not None
    stolen = replace(
        spent(place, place.pay("stolen", 90_000)),
        coins=((OutPoint(b"\x55" * 32, 0), 200_000, place.wallet.public.script(WalletPath(0, 0))),),
        leaving_sats=190_000,
    )
    next_one = place.pay("next")
    for _ in range(2):
        place.tell(place.news(next_one, spends=(spent(place, mine), stolen)))
    told = [one for one in world.seats["node0"].told if one.code == UNREQUESTED_SPEND]
    assert len(told) == 1
    assert stolen.txid.hex() in told[0].text
    assert UNREQUESTED_SPEND in world.node("node0").chain.alarms(world.now.wall_ms)
    assert "policy-velocity-sum" in place.codes(place.ask(next_one))
    world.stop("node0")
    world.restart("node0")
    assert UNREQUESTED_SPEND in world.node("node0").chain.alarms(world.now.wall_ms)
    place.tell(place.news(next_one, spends=(stolen,)))
    assert len([one for one in world.seats["node0"].told if one.code == UNREQUESTED_SPEND]) == 1


def test_whom_others_paid_was_not_paid_by_this_node(place: Place) -> None:
    """Otherwise an attacker who spends without the nodes, or controls the backend, could make a payee count as
    known.
    """
    theirs = spent(place, place.pay("theirs"))
    place.tell(place.news(spends=(replace(theirs, payments=((STRANGER, 20_000),)),)))
    judge = place.judge("node0")
    book = judge.book_of(place.wallet.wallet_id)
    assert book.usage(0, Scope.recipient(STRANGER)).sum_sats == 20_000
    assert not book.paid_before(STRANGER, bytes(32))
    last = book.last_but(bytes(32))
    assert last is not None
    assert last.height == place.height, "`min_blocks` counts from here, not from the block that it was in"


def heard_by_the_third(place: Place, *, starting: bool) -> tuple[str, bytes]:
    """Make a payment with two nodes. The third learns of it afterwards."""
    world = place.world
    first, second = place.pay("first"), place.pay("second")
    place.tell(place.news(first, second))
    view = place.ask(first)
    spare = next(n for n in world.node_names if all(r.kind != "signed" for r in world.seats[n].disk))
    if starting:
        world.node(spare).chain.expect(world.clock(spare))
    assert view.final is not None
    assert place.ask(second).final is not None
    world.run(ms=100)
    assert all(record.kind != "signed" for record in world.seats[spare].disk)
    return spare, second


@pytest.mark.parametrize("starting", [False, True])
def test_a_payment_that_two_made_is_known_to_the_third(place: Place, starting: bool) -> None:
    """This holds if it is mined days later, and if that node had just started and was waiting for its backend."""
    world = place.world
    spare, paid = heard_by_the_third(place, starting=starting)
    world.advance(72 * HOUR_MS)
    world.snapshot(spare)
    if starting:
        world.restart(spare)
    place.tell(place.news(spends=(spent(place, paid),)), spare)
    assert UNREQUESTED_SPEND not in world.node(spare).chain.alarms(world.now.wall_ms)


def test_what_comes_while_nothing_is_believed_is_still_to_be_counted(place: Place) -> None:
    """The backend is catching up, for example after downtime. The node may restart in between."""
    world, theirs = place.world, spent(place, place.pay("theirs"))
    place.tell(place.news())
    behind = replace(place.news(spends=(theirs,)), height=1_002, tip_ms=world.now.wall_ms - 3 * HOUR_MS)
    place.tell(behind)
    handler = world.node("node0").chain
    assert (handler.fault, handler.counted_to) == (WENT_BACK, 1_000)
    world.stop("node0")
    world.restart("node0")
    handler = world.node("node0").chain
    assert handler.counted_to == 1_000
    place.tell(replace(behind, tip_ms=world.now.wall_ms))
    assert handler.counted_to == 1_002
    assert UNREQUESTED_SPEND in handler.alarms(world.now.wall_ms)


def test_what_others_spent_counts_from_when_the_hour_is_known(place: Place) -> None:
    """A node that was off for days sees the payment before its clock is confirmed, which must not backdate it."""
    world, theirs = place.world, spent(place, place.pay("theirs", 90_000))
    world.run(ms=60_000)
    world.stop("node0")
    world.advance(48 * HOUR_MS)
    world.hook = lambda envelope: [envelope] if envelope.kind not in CLOCKS else []
    world.restart("node0")
    place.tell(place.news(spends=(theirs,)), "node0")
    judge = place.judge("node0")
    assert judge.clock_in_doubt
    world.answer("node0", ClockConfirmed())
    since_ms = world.now.wall_ms - HOUR_MS
    assert judge.book_of(place.wallet.wallet_id).usage(since_ms).sum_sats == theirs.leaving_sats


def test_a_word_that_cannot_be_believed_stops_the_rules_and_alarms(place: Place) -> None:
    world = place.world
    good = place.news()
    place.tell(good)
    for news, code in (
        (ChainReport("", fault="a and b do not agree"), SPLIT),
        (replace(good, height=good.height - 7), WENT_BACK),
        (replace(good, tip_ms=good.tip_ms - 3 * HOUR_MS), WENT_BACK),
    ):
        place.tell(news)
        assert world.node("node0").chain.fault == code
        assert world.seats["node0"].told[-1].code == code
        assert "policy-amount-keep" in place.codes(place.ask(place.pay(f"{code}{news.tip_ms}{news.height}")))
        place.tell(good)
        assert not world.node("node0").chain.fault


def test_a_tip_that_stands_still_is_noticed(place: Place) -> None:
    handler = place.world.node("node0").chain
    handler._has_blocks = True
    place.tell(place.news())
    place.world.advance(3 * HOUR_MS)
    place.world.run(ms=6_000)
    assert not handler.fault
    place.world.advance(HOUR_MS)
    place.world.run(ms=6_000)
    assert handler.fault == STANDS_STILL


def test_a_request_waits_for_the_first_word_of_the_source(place: Place) -> None:
    psbt, world = place.pay("a"), place.world
    for name in world.node_names:
        world.node(name).chain.expect(world.clock(name))
    view = world.request(place.wallet, psbt)
    world.run(ms=3_000)
    assert all(one.verdict is None for one in view.nodes.values())
    place.tell(place.news(psbt))
    assert world.run(lambda: view.final is not None)


def test_an_audit_finds_the_same(place: Place, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    psbt = place.pay("a")
    place.tell(place.news(psbt))
    place.tell(place.news(psbt, spends=(spent(place, place.pay("stolen")),)))
    assert place.ask(psbt).final is not None
    for name in (*place.world.node_names, "coord"):
        store = Store.create(tmp_path / f"{name}.sqlite3")
        store.append([note(RosterRecord(0, encode(place.world.roster))), *place.world.seats[name].disk])
        store.close()
    # Worlds do not write the roster record, which changes every log head, so only the budgets can be checked.
    _, rules, said = audited(datadirs(tmp_path), capsys)
    assert rules["N4"] == "holds", said

    def higher(records: list[Record]) -> list[Record]:
        """Alter the record, as if the node had signed on other facts than it stored."""
        return [one if one.kind != "chain-facts" else altered(one) for one in records]

    def altered(record: Record) -> Record:
        facts = read(record)
        assert isinstance(facts, ChainFactsRecord)
        return note(structs.replace(facts, height=7), record.wallet_id)

    signers = [
        n for n in place.world.node_names if any(r.kind == "signed" for r in place.world.seats[n].disk)
    ]
    rewritten(tmp_path, signers[0], higher)
    for folder in tmp_path.iterdir():
        if folder.is_dir():
            rmtree(folder)
    _, rules, said = audited(datadirs(tmp_path), capsys)
    assert rules["N4"] == "violated"
    assert "recorded block height differs" in said


def test_a_new_block_is_said_only_where_it_changes_something(place: Place) -> None:
    """The node has approved and waits for the others when a block arrives, and later when the coins are spent."""
    world, psbt = place.world, place.pay("a")
    good = place.news(psbt)
    place.tell(good)
    for name in world.node_names[1:]:
        world.stop(name)
    view = world.request(place.wallet, psbt)
    world.run(ms=3_000)
    assert [one.verdict.decision for one in view.nodes.values() if one.verdict is not None] == [
        Decision.APPROVE
    ]

    def said(news: ChainReport) -> list[Kind]:
        before = len(world.seats["node0"].said)
        place.tell(news, "node0")
        return [header_of(one.letter).kind for one in world.seats["node0"].said[before:]]

    assert Kind.VERDICT not in said(replace(good, height=good.height + 1))
    known = replace(good.wallets[place.wallet.wallet_id], balance_sats=30_000)
    assert Kind.VERDICT in said(replace(good, wallets={place.wallet.wallet_id: known}))
    assert not world.node("node0").signing.tickets.live()
