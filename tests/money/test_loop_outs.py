# tier: all
"""A loop out finishes by itself, whenever its client is killed and whatever the chain and the host do."""

import json
import shutil
from contextlib import suppress
from itertools import pairwise
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.channel_members import HOST
from worlds.homely import PASS
from worlds.paper_loops import SATS, Backend, lending, looper  # noqa: F401

from assent import Wallet
from assent._client.channels.loop_out.driver import LoopDriver
from assent._client.channels.loop_out.results import list_loop_outs
from assent._client.channels.loop_out.rules import CLAIM_VSIZE
from assent._client.channels.loop_secrets import reseal_loop_outs
from assent._client.moving.remains import remains_of
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.loop_outs import awaited_sats, open_loops
from assent._client.payments.drafting.coins import classify
from assent._client.payments.fees import terms_of
from assent._client.rescue.coins import RescueCoins
from assent._client.settings.service_config import read_service_config
from assent.events import ignore
from assent.service.requests import OpenRequests
from assent.service.worker import WalletWorker
from chain.source import ChainTx
from cluster.errors import ChainError, Refused, UsageError, Waiting
from cluster.process.party import opened, unseal_seed
from cluster.protocol.keys.seed import Seed
from cluster.signer.node.owner_commands import Freeze
from lightning.bolt3.tx import Input, Output, Tx

# ruff: noqa: F811 -- fixtures


class Killed(BaseException):
    pass


def claiming(looper):
    looper.start()
    lockup = looper.lock()
    assert looper.step().status == "claiming"
    return lockup


def coins(looper):
    with looper.opened() as (_, wallet):
        return classify(wallet, wallet.ledger.state())


def test_a_loop_out_returns_the_amount_less_the_cost_that_it_showed(looper):
    before, channel = looper.ours_msat(), looper.cluster.channel.id.hex()
    started = looper.start("--channel", channel[:8], sats=60_000)
    assert (started["error"]["code"], started["loop_out"]["channel"]) == ("loop-out-pending", channel)
    assert "cost about 765sat" in looper.said
    looper.lock()
    assert "AT RISK" in looper.start(sats=60_000)["error"]["text"]
    claim = looper.node.offered[0]
    assert -(-claim.weight() // 4) == CLAIM_VSIZE
    preimage, shown = claim.inputs[0].witness[1], looper.out + looper.said
    stored = b"".join(path.read_bytes() for path in Path("client").rglob("*") if path.is_file())
    assert preimage not in stored and preimage.hex().encode() not in stored + shown.encode()
    looper.settle()
    looper.confirm_claim()
    done = looper.start(sats=60_000, fails=0)["loop_out"]
    assert (done["status"], done["received_sats"], done["routing_fee_msat"]) == ("done", 59_240, 0)
    assert before - looper.ours_msat() == 60_000_000 and len(coins(looper).available) == 1
    looper.lose_database()
    assert looper("channel", "loop-outs")["loop_outs"] == [done]
    assert looper.start(sats=60_000, fails=0)["loop_out"] == done and len(looper.provider.swaps) == 1
    assert len({looper.start("--again", sats=60_000)["loop_out"]["id"] for _ in "12"} - {done["id"]}) == 1


@pytest.mark.parametrize("is_done_first", [False, True])
def test_a_client_that_is_killed_at_every_commit_and_broadcast_pays_once(looper, monkeypatch, is_done_first):
    before, deaths = looper.ours_msat(), []

    def kill_once(owner, name, place_of):
        real = getattr(owner, name)

        def act(self, given):
            if (place := place_of(given)) in deaths:
                return real(self, given)
            deaths.append(place)
            if is_done_first:
                real(self, given)
            raise Killed

        monkeypatch.setattr(owner, name, act)

    def record_place(bodies):
        facts = (getattr(bodies[-1], name, None) for name in ("claims", "returned", "preimage", "sent_msat"))
        return type(bodies[-1]), *facts, bool(getattr(bodies[-1], "ended_ms", 0))

    def run():
        with Wallet.open("client", name="channels", passphrase="correct horse") as wallet:
            while True:
                with suppress(Killed):
                    try:
                        return wallet.loop_out(SATS, key="k", provider=looper.provider.url).status
                    except Waiting:
                        return wallet.loop_outs()[0].status
                looper.lose_database()

    kill_once(Ledger, "append", record_place)
    kill_once(Backend, "send", bytes)
    assert run() == "paying"
    looper.lock()
    assert run() == "claiming"
    looper.mine(2)
    looper.settle()
    assert run() == "claiming"
    looper.confirm_claim()
    assert run() == "done" and len(deaths) >= 9
    assert (
        before - looper.ours_msat() == 1000 * SATS and len(looper("channel", "loop-outs")["loop_outs"]) == 1
    )


def test_the_service_finishes_a_loop_out_whose_payment_is_held_for_long(looper):
    looper.start()
    [held] = looper.network.held[looper.swap.payment_hash]
    looper.cluster.advance(13 * 3_600_000)
    looper.cluster.restart(HOST)
    end_ms = looper.cluster.now.monotonic_ms + 10_000
    looper.serve(lambda _: looper.cluster.now.monotonic_ms > end_ms)
    assert looper.network.held[looper.swap.payment_hash] == [held]
    with looper.opened() as (client, wallet):
        requests = OpenRequests(ignore, looper.datadir, looper.keys)
        worker = WalletWorker(client, wallet, requests, read_service_config(looper.datadir))
        for happen in (looper.lock, looper.settle, looper.confirm_claim):
            happen()
            looper.cluster.run(ms=3_000)
            assert worker.has_work()
            worker.step()
        looper.serve(lambda served: not open_loops(served.book))
        assert list_loop_outs(wallet.ledger)[0].status == "done" and not worker.has_work()


def test_the_fee_rises_without_the_host_and_after_a_cancellation(looper):
    claiming(looper)
    name = looper.step().id
    looper("cancel", name, "--wait", "0s", fails=Waiting.exit_code)
    looper.cluster.stop(HOST)
    looper.mine(2)
    looper("channel", "loop-outs", name, "--wait", "0s", *PASS, fails=Waiting.exit_code)
    looper.cluster.restart(HOST)
    looper.cluster.connect()
    looper.node.paid, looper.node.age_s = 10**6, 86_400
    for left in (100, 98, 2, -3):
        looper.leave(left)
        looper.step()
    fees = list(dict.fromkeys(looper.swap.sats - tx.outputs[0].sats for tx in looper.node.offered))
    assert fees == [152, 304, 2_954, 3_692, looper.swap.sats // 2]
    assert all(new - old >= CLAIM_VSIZE for old, new in pairwise(fees))
    looper.node.confirm(ChainTx.read(looper.node.offered[0].to_bytes()))
    looper.mine(5)
    assert looper.step().received_sats == looper.swap.sats - 152


def test_a_reorg_of_the_claim_and_then_of_the_lockup_is_claimed_again(looper):
    claiming(looper)
    with looper.opened() as (_, wallet):
        driver = LoopDriver(wallet, looper.keys)

        def status_after(blocks):
            looper.mine(blocks)
            wallet.sync()
            assert not driver.step()
            return list_loop_outs(wallet.ledger)[0].status

        looper.node.confirm()
        assert (status_after(4), status_after(1)) == ("claiming", "proving")
        looper.node.undo(6)
        assert status_after(7) == "claiming" and looper.node.pool
        looper.node.undo(13)
        assert status_after(14) == "claiming" and awaited_sats(wallet.book) == looper.swap.sats
        other = looper.lock(1)
        assert status_after(0) == "claiming" and looper.node.offered[-1].inputs[0].txid == other.txid
        looper.node.confirm()
        assert status_after(5) == "proving"
        assert sum(wallet.book.totals()) == looper.node.offered[-1].outputs[0].sats


def test_a_refund_that_wins_is_reported_as_a_loss(looper):
    lockup = claiming(looper)
    looper.settle()
    looper.start()
    looper.leave(0)
    crumb = Output(330, looper.node.offered[0].outputs[0].script)
    looper.node.confirm(
        ChainTx.read(Tx((Input(lockup.txid, 0, 0),), (crumb,), looper.swap.timeout).to_bytes())
    )
    assert looper.step().status == "claiming"
    looper.mine(5)
    lost = looper.start(fails=ChainError.exit_code)["loop_out"]
    assert (lost["status"], lost["code"], lost["final"]) == ("lost", "loop-claim-lost", True)
    assert looper.start(fails=ChainError.exit_code)["loop_out"] == lost


@pytest.mark.parametrize("is_mined", [False, True])
def test_a_copy_from_before_the_claim_finishes_it(looper, tmp_path, is_mined):
    looper.start()
    shutil.copytree("client", tmp_path / "copy")
    looper.lock()
    looper.step()
    looper.node.confirm() if is_mined else looper.settle()
    looper.leave(30)
    shutil.rmtree("client")
    shutil.copytree(tmp_path / "copy", "client")
    assert looper.step().status == ("proving" if is_mined else "failing")
    assert is_mined or looper.start()["loop_out"]["status"] == "claiming"


def test_the_coin_is_kept_for_a_week_while_a_receipt_is_missing_but_can_be_rescued(looper, monkeypatch):
    claiming(looper)
    looper.confirm_claim()
    looper.cluster.lie = lambda news: replace(
        news, returned=tuple(replace(it, signature=news.returned[0].signature) for it in news.returned)
    )
    assert "2 of 3 members" in looper.start(fails=0)["loop_out"]["detail"]
    with looper.opened() as (_, wallet):
        wallet.sync()
        state, [point] = wallet.ledger.state(), [held.coin.outpoint for held in wallet.book.coins()]
        kept = classify(wallet, state)
        assert not kept.available and f"--coins {point}" in kept.explain_unavailable()
        assert point in classify(wallet, state, chosen=[point]).available
        assert point in RescueCoins(wallet, replaces_payments=False).utxos
        remains = remains_of(wallet, terms_of(wallet, 1_000, 0), bytes(34), ())
        assert not remains.movable and remains.awaited
    monkeypatch.setattr(Ledger, "now_ms", lambda _: looper.cluster.now.wall_ms + 7 * 86_400_000)
    assert coins(looper).available and looper.step().status == "done"


def test_the_secrets_follow_a_client_to_its_new_keys(looper):
    old, new = unseal_seed(looper.datadir, b"correct horse").keys("regtest"), Seed(bytes(32)).keys("regtest")
    looper.keys = SimpleNamespace(identity=looper.keys.identity, transport=old.transport)
    looper.start()
    looper.lock()
    looper.keys = new
    assert (looper.step().status, looper.errors) == ("paying", ["sealed-record-invalid"])
    for _ in range(2):
        with opened(looper.datadir) as party:
            reseal_loop_outs(party, old, new)
    assert looper.step().status == "claiming" and looper.node.pool


def test_bad_input_and_a_declined_summary_store_nothing(looper, monkeypatch):
    for more, sats, kind, code in (
        (("--channel", "ffffffffffff"), SATS, UsageError, "unknown-channel"),
        (("--provider", "nonsense"), SATS, UsageError, "invalid-provider"),
        (("--max-cost", "614sat"), SATS, Refused, "loop-too-costly"),
        ((), 1_000, Refused, "provider-refused"),
        ((), 900_000, Refused, "channel-capacity"),
    ):
        assert looper.start(*more, sats=sats, fails=kind.exit_code)["error"]["code"] == code

    def decline(_):
        raise Refused("no", code="not-confirmed")

    with monkeypatch.context() as patch:
        patch.setattr("assent._client.payments.commands.command.PaymentCommand.ask_to_confirm", decline)
        looper.start(fails=Refused.exit_code)
    assert looper.printed("channel", "loop-outs").strip() == "no loop outs"
    assert looper("channel", "loop-outs", "k", fails=2)["error"]["code"] == "unknown-loop-out"
    looper.start("--key", "k", "--max-cost", "615sat", "--max-fee", "0sat")
    assert looper.start("--key", "k", sats=SATS + 1, fails=2)["error"]["code"] == "key-reused"
    assert "paying" in looper.printed("channel", "loop-outs", "k")


def test_a_cost_above_the_policy_fails_with_the_members_tag_and_frees_its_address(looper):
    looper.provider.lie = {"onchain_sats": SATS - 5_000}
    first, second = (looper.start(fails=Refused.exit_code)["loop_out"] for _ in range(2))
    assert first["status"] == "failed" and "policy-loop-fee" in json.dumps(first)
    assert first["address"] == second["address"] and first["payment_hash"] != second["payment_hash"]


def test_one_waiting_command_finishes_a_loop_out_during_a_freeze(looper, monkeypatch):
    """This test is the last, since the wallet stays frozen."""

    def freeze():
        for name in looper.cluster.node_names:
            looper.cluster.answer(name, Freeze(looper.cluster.wallet.wallet_id))

    happenings, follow = [looper.confirm_claim, looper.settle, looper.lock, freeze], looper.node.follow

    def follow_later():
        if happenings and (looper.network.held or looper.node.offered):
            happenings.pop()()
        return follow()

    monkeypatch.setattr(looper.node, "follow", follow_later)
    assert looper.start("--wait", "2m", fails=0)["loop_out"]["status"] == "done"
    assert "in no block yet" in looper.said and "must be mined by block" in looper.said
