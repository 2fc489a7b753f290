# tier: all
"""Loop outs that tokens or the service start, and what the books and the events say of them."""

import re
import textwrap
from collections import Counter
from contextlib import contextmanager
from dataclasses import replace
from types import SimpleNamespace

import pytest
from profiles.shipped import CONFIGS
from worlds.channel_accounts import CHANNELS, check_books, rows_of
from worlds.homely import PASS
from worlds.http_api import ApiClient, new_token
from worlds.paper_loops import SATS, lending, looper  # noqa: F401
from worlds.reverse_provider import onchain_sats

from assent._client.channels.loop_out.results import LoopOutStatus
from assent._client.payment_state.events.event_log import EventLog
from assent._client.settings.loop_out_config import LoopOutConfig
from assent._client.settings.service_config import HttpConfig, parse_service_config
from assent._client.tokens.tokens import revoke_token
from assent.events import ignore
from assent.http.server import serving_http
from assent.service.delivery.notices import event_notice
from assent.service.loop_outs import is_short, may_follow, start_if_due
from chain.source import ChainTx
from cluster.errors import Refused
from cluster.io.settings.strict_yaml import SettingsError
from cluster.protocol.requests.service.channel_results import ChannelPhase
from lightning.bolt3.tx import Input, Output, Tx

# ruff: noqa: F811

HOUR_MS, LOCKED_SATS = 3_600_000, onchain_sats(SATS)


def test_the_guides_settings_are_valid():
    guide = (CONFIGS.parent / "docs/guides/get-inbound-liquidity.md").read_text()
    [text] = re.findall(r"    loop_out:\n +provider:.*?\n\n", guide, re.DOTALL)
    expected = LoopOutConfig("https://swaps.example", "", 200_000, 500_000, 5_000)
    assert parse_service_config(textwrap.dedent(text), "").loop_out == expected


@pytest.mark.parametrize(
    "fields",
    [
        "amount: 1btc, when_below: 1btc",
        "provider: 'http://secret.example'",
        "provider: 'https://secret.example', when_below: 1btc",
        "provider: 'https://secret.example', amount: 1btc",
        "provider: 'https://secret.example', max_cost: 0sat",
        "provider: 'https://secret.example', max_cost: 5000",
    ],
)
def test_invalid_settings_are_refused_with_their_line(fields):
    with pytest.raises(SettingsError) as caught:
        parse_service_config(f"http: true\nloop_out: {{{fields}}}\n", "service.yaml")
    assert (caught.value.line, "secret" in str(caught.value)) == (2, False)


def ended(*statuses):
    return [SimpleNamespace(id="", final=True, status=LoopOutStatus(it), ended_ms=0) for it in statuses]


@pytest.mark.parametrize(("failures", "hours"), [(1, 1), (2, 2), (3, 4), (15, 168)])
def test_the_pause_doubles_with_each_failure_since_the_last_success(failures, hours):
    loops = ended(*["failed"] * failures, "done", "lost")
    assert [may_follow(loops, hours * HOUR_MS + ms) for ms in (-1, 0)] == [False, True]


def test_nothing_follows_a_loss():
    with pytest.raises(Refused):
        may_follow(ended("failed", "lost"), 1000 * HOUR_MS)


def test_only_the_certified_balances_of_open_channels_make_a_loop_out_due():
    def channel(**more):
        facts = {"is_certified": True, "phase": ChannelPhase.OPEN, "htlcs": (), "renewal": ""}
        return SimpleNamespace(sats=1_000_000, theirs_sats=59_999, **facts | more)

    assert is_short([channel()], 50_000)
    assert not is_short([channel(), channel()], 50_000)
    held = {"htlcs": [SimpleNamespace(msat=1_000)]}
    for other in (held, {"is_certified": False}, {"phase": ChannelPhase.CLOSING}, {"renewal": "old"}):
        assert not is_short([channel(**other)], 50_000)


def end_payment(looper):
    looper.serve(lambda wallet: not wallet.ledger.index.channels.requested())


def notices(looper):
    with looper.opened() as (_, wallet):
        events = EventLog(wallet.book).after(None, 100)
    return [(it.type, event_notice(it, amounts=True).text) for it in events if it.payment is None]


@contextmanager
def api_of(looper, config, **terms):
    token = new_token(looper.datadir, looper.keys, **terms)
    with serving_http(ignore, looper.datadir, looper.keys, HttpConfig(port=0), loop_out=config) as port:
        yield ApiClient(port, token, "channels")


def post(api, key="a", **more):
    return api.post("loop-outs", {"key": key, "sats": SATS, **more})


def test_a_key_starts_one_loop_out_with_the_owners_provider_and_the_tokens_limits(looper):
    with api_of(looper, LoopOutConfig(looper.provider.url), max_queued=1) as api:
        assert post(api, provider=looper.provider.url).error == (400, "invalid-body")
        first, again = post(api), post(api)
        loop = first["loop_out"]
        assert (first.status, again.status, again["loop_out"]) == (201, 200, loop)
        assert api.get("loop-outs")["loop_outs"] == [api.get(f"loop-outs/{loop['id']}")["loop_out"]] == [loop]
        assert api.get(f"loop-outs/{'0' * 32}").error == (404, "unknown-loop-out")
        assert post(api, sats=SATS + 1).error == (409, "key-reused")
        assert post(api, "b").error == (429, "too-many-queued")
    with api_of(looper, None) as other:
        assert (post(other).status, post(other, "b").error) == (200, (422, "no-provider"))
        assert other.post(f"payments/{loop['id']}/cancel", {}).error == (403, "not-your-payment")
    revoke_token(looper.datadir, api.token)
    assert (looper.step().status, len(looper.provider.swaps)) == ("failed", 1)


def test_a_token_gets_no_dearer_or_invalid_offer_and_only_four_at_once(looper):
    with api_of(looper, LoopOutConfig(looper.provider.url, max_cost_sats=2_500)) as api:
        assert post(api, max_cost_sats=100).error == (422, "loop-too-costly")
        for lie, code in (
            ({"onchain_sats": SATS - 2_500}, "loop-too-costly"),
            ({"prepay_sats": 300}, "loop-prepayment"),
            ({"is_sized": False}, "invalid-offer"),
        ):
            looper.provider.lie = lie
            assert post(api, max_cost_sats=SATS).error == (422, code)
        looper.provider.lie = {}
        assert [post(api, key).status for key in "abcdea"] == [201] * 4 + [429, 200]
        assert api.post(f"payments/{post(api, 'd')['loop_out']['id']}/cancel", {}).status == 200
    assert looper.step().status == "failed"


def test_the_service_starts_one_at_a_time_and_pauses_after_a_failure(looper):
    config = LoopOutConfig(looper.provider.url, below_sats=10**8, amount_sats=SATS)

    def look(**more):
        return start_if_due(looper.datadir, looper.keys, replace(config, **more))

    assert look(below_sats=1) is None
    assert look().status == "paying"
    assert look() is None
    looper.serve(lambda _: looper.network.held)
    looper.release(fail=True)
    end_payment(looper)
    assert (looper.step().status, look(), len(looper.provider.swaps)) == ("failed", None, 1)
    assert [kind for kind, _ in notices(looper)] == ["loop_out.failed"]


class Books:
    """Follows a loop out whose claim is broadcast. This new client gets earlier tests' payments from the host."""

    def __init__(self, looper, excess_sats=0):
        self._looper, self._msat = looper, looper.ours_msat()
        self.tally = Counter(push=300_000_000, invoice=self._msat - 300_000_000)
        looper.start()
        looper.serve(lambda _: looper.network.held)
        self.check(0, 0)
        self.lockup = looper.lock(short_sats=-excess_sats)
        self.claimed_sats = LOCKED_SATS + excess_sats - looper.step().claim_fee_sats
        self.check(0, 0)

    def check(self, coins_sats, left_sats, *, asks_host=True):
        looper = self._looper
        if asks_host:
            looper("channel", "list", *PASS)
        shown = [looper(command, *CHANNELS) for command in ("balance", "history")]
        text = looper.printed("export", *CHANNELS)
        check_books(text, *shown, coins_sats, self._msat - 1000 * left_sats, self.tally)
        return {row["kind"]: row for row in rows_of(text)}


@pytest.mark.parametrize("is_mined_first", [False, True])
def test_the_books_show_a_transfer_and_its_cost_at_every_stage(looper, is_mined_first):
    books = Books(looper)
    if is_mined_first:
        looper.confirm_claim()
        books.check(books.claimed_sats, LOCKED_SATS, asks_host=False)
        books.check(books.claimed_sats, LOCKED_SATS)
    looper.settle()
    books.check(*((books.claimed_sats, SATS) if is_mined_first else (0, SATS - LOCKED_SATS)))
    end_payment(looper)
    if not is_mined_first:
        books.check(0, SATS - LOCKED_SATS)
        looper.confirm_claim()
    books.check(books.claimed_sats, SATS)
    looper.step()
    looper.serve(lambda wallet: not wallet.book.rows("SELECT 1 FROM loop_out WHERE is_open"))
    assert [kind for kind, _ in notices(looper)] == ["loop_out.done"]
    assert "received" not in looper.printed("watch", "--once", *CHANNELS)
    assert re.search(r"-458.* cost of a loop out", looper.printed("history", *CHANNELS))
    looper.lose_database()
    rows = books.check(books.claimed_sats, SATS)
    assert (rows["loop-out"]["id"], notices(looper)) == (rows["loop-out-fee"]["id"], [])


def test_coins_for_which_the_provider_is_not_paid_are_a_gain(looper):
    books = Books(looper, excess_sats=700)
    looper.confirm_claim()
    books.tally["overpaid"] = 700_000
    books.check(books.claimed_sats, LOCKED_SATS)
    looper.release(fail=True)
    end_payment(looper)
    books.tally["overpaid"] += 1000 * LOCKED_SATS
    books.check(books.claimed_sats, 0)


def test_a_lost_loop_out_costs_its_whole_amount(looper):
    books = Books(looper)
    looper.settle()
    end_payment(looper)
    looper.leave(0)
    refund = Tx((Input(books.lockup.txid, 0, 0),), (Output(1_000, b"\x51"),))
    looper.node.mine([ChainTx.read(refund.to_bytes())])
    looper.mine(5)
    assert looper.step().status == "lost"
    assert int(books.check(0, SATS)["loop-out-fee"]["channel_fee_msat"]) == 1000 * SATS
    [(kind, text)] = notices(looper)
    assert (kind, "brought no coins" in text) == ("loop_out.lost", True)
