"""What a hostile fellow can and cannot make a member believe with unattested headers and branches."""

from contextlib import closing

import pytest
from msgspec.structs import replace
from worlds.channel_chain import SATS, Parties
from worlds.mined_chain import deposit
from worlds.oracle_members import Served, in_block
from worlds.waiting import PATIENCE_S

from chain import forks
from chain.forks import Fork
from chain.headers import Headers
from chain.source import ChainFault
from cluster.features.channels.process.fellow_prover import Asked, FellowProver, FellowProverThread
from cluster.features.channels.protocol.members.chain import BranchesQuery, ShownCoin
from cluster.features.channels.signer.chain import shown_chain
from cluster.features.channels.signer.chain.shared_chain import Branches, _usable_tip
from cluster.features.channels.signer.chain.shown_chain import ShownChain
from cluster.protocol.messages.blocks import HeadersAnswer
from lightning.keys import wallet_script
from lightning.sightings import watch_of
from taproot import Network

NOW_S, OWN = 1_800_000_000, 10


@pytest.fixture(scope="module")
def parties():
    return Parties()


@pytest.fixture
def chain():
    chain = Served(NOW_S - 100_000)
    chain.mine(empty=OWN - 1)
    return chain


@pytest.fixture
def store(tmp_path, chain):
    with closing(Headers(tmp_path / "headers", Network.REGTEST)) as store:
        store.adopt(headers(chain, 0), NOW_S)
        yield store


@pytest.fixture
def fork(tmp_path, store):
    with closing(Fork(tmp_path / "headers", Network.REGTEST)) as fork:
        yield fork


def headers(chain, above):
    return tuple(chain.header_at(height) for height in range(above + 1, chain.height + 1))


def longer(chain, at, count):
    other = chain.fork(at)
    other.mine(empty=count - 1)
    return other


@pytest.mark.parametrize(("at", "count", "tip"), [(OWN, 3, 13), (7, 4, 11), (7, 3, 0), (7, 2, 0)])
def test_only_a_chain_with_more_work_counts_and_none_is_stored(chain, store, fork, at, count, tip):
    fork.extend(headers(longer(chain, at, count), at), NOW_S)
    assert _usable_tip(fork, OWN) == tip
    assert store.tip.hash == chain.follow().hash


def test_invalid_or_too_many_headers_change_nothing(chain, fork, monkeypatch):
    shown = headers(longer(chain, OWN, 6), OWN)
    fork.extend(shown[:2], NOW_S)
    harder = shown[2][:72] + bytes.fromhex("ffff001d") + shown[2][76:]
    monkeypatch.setattr(forks, "MAX_FORK_HEADERS", 5)
    for batch, now_s in (((harder,), NOW_S), (shown[3:], NOW_S), (shown[2:], NOW_S), (shown[2:3], 0)):
        with pytest.raises(ChainFault):
            fork.extend(batch, now_s)
    fork.extend(shown[2:5], NOW_S)
    assert (fork.height, fork.header_at(OWN + 3)) == (OWN + 5, shown[2])


def test_a_fork_follows_its_store(chain, store, fork):
    real = headers(longer(chain, OWN, 5), OWN)
    fork.extend(real, NOW_S)
    store.adopt(real[:3], NOW_S)
    fork.rebase()
    assert fork.height == OWN + 5 and len(fork._own) == 2
    store.adopt(headers(longer(chain, 5, 2), 5), NOW_S)
    fork.rebase()
    assert fork.height == 7


class Shown:
    """A fellow's honest answer about a closed channel and a fee coin, and a member that has the headers."""

    def __init__(self, parties, chain, fork):
        funding = deposit("funding", (parties.funding_script(), SATS))
        coin = deposit("coin", (wallet_script(parties.group, 0, 4), 9_000), (b"\x51", 8_000))
        channel = parties.channel(funding.txid, OWN)
        close = parties.commitment(channel, is_ours=False)
        chain.mine(funding, coin)
        chain.mine(in_block(close))
        heights = {funding.txid: OWN + 1, coin.txid: OWN + 1, close.txid(): OWN + 2}
        self.asked = Asked(b"a", b"", None, Branches(heights, frozenset(), (ShownCoin(coin.txid, 0, 0, 4),)))
        self.answer = FellowProver(lambda: chain).answer_fellow(self.asked)
        self.chain, self.watch = ShownChain(parties.group, fork), watch_of(parties.group, channel)
        self.take(HeadersAnswer(headers(chain, OWN)))

    def take(self, answer):
        """Return whether the view has the close after this answer, and the amounts of its coins."""
        self.chain.take(answer, 0, NOW_S, has_branches=True)
        sight = self.chain.sight(self.chain.headers.height, 0, [self.watch], {})
        return any(trace.closing for trace in sight.traces.values()), [coin.sats for coin in sight.coins]


@pytest.fixture
def shown(parties, chain, fork):
    return Shown(parties, chain, fork)


def test_a_branch_proves_a_close_and_a_fee_coin_only_while_its_block_is_shown(shown, chain):
    assert isinstance(shown.chain.query(500, has_branches=True), BranchesQuery)
    assert shown.take(shown.answer) == (True, [9_000])
    assert shown.take(replace(shown.answer, transactions=())) == (True, [9_000])
    assert shown.take(HeadersAnswer(headers(longer(chain, OWN + 1, 2), OWN + 1))) == (False, [9_000])


def test_a_transaction_at_another_height_or_with_another_branch_is_dropped(shown):
    moved = tuple((height + 1, item) for height, item in shown.answer.transactions)
    bent = tuple((at, replace(item, branch=(bytes(32),))) for at, item in shown.answer.transactions)
    for transactions in (moved, bent):
        assert shown.take(replace(shown.answer, transactions=transactions)) == (False, [])


def test_a_coin_must_pay_the_wallet_at_the_address_that_is_named(shown):
    [coin] = shown.answer.coins
    false = (
        replace(coin, vout=1),
        replace(coin, vout=2),
        replace(coin, index=5),
        replace(coin, txid=bytes(32)),
    )
    assert shown.take(replace(shown.answer, coins=false)) == (True, [])


def test_what_a_fellow_shows_takes_bounded_memory_and_is_asked_for_at_a_bounded_pace(shown, monkeypatch):
    monkeypatch.setattr(shown_chain, "MAX_KEPT_BYTES", 250)
    assert shown.take(shown.answer) == (False, [9_000])
    assert shown.chain.query(shown_chain.SOON_MS - 1, has_branches=True) is None


def test_a_fellow_that_floods_the_prover_keeps_no_other_waiting(shown, chain):
    with closing(FellowProverThread(lambda: chain)) as prover:
        with prover._changed:
            for _ in range(50):
                prover.ask(shown.asked)
            prover.ask(Asked(b"b", b"", None, shown.asked.query))
        answered = [prover.answered.get(timeout=PATIENCE_S) for _ in range(5)]
    assert [asked.fellow for asked, _ in answered] == [b"a", b"b", b"a", b"a", b"a"]
    assert answered[1][1] == shown.answer
