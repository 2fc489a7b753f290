"""A provider, with the host and the chain backend, tries to get a loop out's preimage without paying for it."""

import pytest
from msgspec.structs import replace
from worlds.paper_loops import SATS, lending, looper  # noqa: F401
from worlds.swaps import PROVIDER

from assent._client.payment_state.loop_outs import open_loops
from chain.source import ChainTx
from cluster.errors import ChainError, Misbehaviour, Refused, Waiting
from cluster.protocol.records.client.loop_outs import LoopClaim
from cluster.protocol.records.client.payments import ChannelResultRecord
from lightning.bolt3.tx import Input, Output, Tx

# ruff: noqa: F811 -- fixtures


OTHER = b"\x00\x14" + bytes(20)


def spend(looper, lockup):
    looper.node.confirm(ChainTx.read(Tx((Input(lockup.txid, 0, 0),), (Output(500, OTHER),)).to_bytes()))


LOCKUPS = {
    "nothing": ("missing", lambda it: None),
    "another script": ("missing", lambda it: it.lock(script=OTHER)),
    "too little, twice": ("short", lambda it: [it.lock(short_sats=1) for _ in range(2)]),
    "coinbase": ("unusable", lambda it: it.lock(source=Input(bytes(32), 2**32 - 1, 0, script_sig=b"abc"))),
    "spent": ("unusable", lambda it: spend(it, it.lock())),
    "too large to prove": ("unusable", lambda it: it.lock(padding=[Output(0, bytes(9_000))] * 12)),
    "too late": ("late", lambda it: (it.leave(77), it.lock())),
}


@pytest.mark.parametrize("name", LOCKUPS)
def test_a_bad_lockup_gets_no_preimage_and_costs_nothing(looper, name):
    (code, lock), before = LOCKUPS[name], looper.ours_msat()
    looper.start("--key", "k")
    lock(looper)
    looper.step()
    looper.leave(71)
    assert looper.step().status == "failing"
    looper.lock()
    kind = ChainError if code == "late" else Misbehaviour
    looper.release(fail=True)
    failed = looper.start("--key", "k", fails=kind.exit_code)
    assert (failed["error"]["code"], failed["loop_out"]["status"]) == (f"loop-lockup-{code}", "failed")
    assert not looper.node.offered and looper.ours_msat() == before and looper.cluster.shown().phase == "open"
    assert (
        looper("pay", looper.swap.invoice, fails=Refused.exit_code)["error"]["code"] == "payment-hash-reused"
    )


def test_five_blocks_an_old_tip_or_a_ruinous_fee_get_no_preimage(looper):
    looper.start()
    looper.lock(short_sats=20_000)
    looper.leave(78)
    looper.lock(5)
    looper.step()
    looper.leave(72)
    for looper.node.age_s, looper.node.paid in ((7_201, 0), (0, 13)):
        looper.step()
    assert not looper.node.offered
    looper.node.age_s, looper.node.paid = 7_200, 12
    assert looper.step().status == "claiming" and looper.node.offered


def test_a_false_offer_is_not_paid(looper, monkeypatch):
    lies = {
        "hash": [bytes(32)],
        "theirs": [PROVIDER.public_key.format()],
        "is_sized": [False],
        "timeout": [looper.height() + 99, looper.height() + 2_017, 600_000_000],
        "invoice_sats": [SATS + 1],
        "onchain_sats": [SATS + 1, SATS - 10_001, -1],
    }
    for looper.provider.lie in ({name: value} for name, values in lies.items() for value in values):
        assert looper.start(fails=Misbehaviour.exit_code)["error"]["code"] == "invalid-offer"
    looper.provider.lie = {"prepay_sats": 300}
    assert looper.start(fails=Refused.exit_code)["error"]["code"] == "loop-prepayment"
    looper.provider.lie, hold = {}, looper.hold
    monkeypatch.setattr(looper, "hold", lambda _, *terms: hold(bytes(32), *terms))
    assert looper.start(fails=Misbehaviour.exit_code)["error"]["code"] == "invalid-offer"
    assert not looper("channel", "loop-outs")["loop_outs"] and not looper.network.held


def test_neither_the_hosts_word_nor_a_forged_record_makes_the_preimage_count_as_public(looper):
    looper.cluster.lie = lambda news: replace(
        news, payments=tuple(replace(said, preimage=bytes(32)) for said in news.payments)
    )
    looper.start()
    lockup = looper.lock(1)
    assert looper.start()["loop_out"]["status"] == "paying"
    with looper.opened() as (_, wallet):
        [loop] = open_loops(wallet.book)
        request_id = wallet.ledger.index.channels.requested()[0].request_id
        wallet.ledger.append([ChannelResultRecord(0, loop.payment, request_id, bytes(32), None, False, "")])
        looper.step()
        wallet.ledger.append([replace(loop, claims=(LoopClaim(bytes(32), (lockup.txid, 0), 1, 1, 1),))])
    looper.step()
    assert looper.errors == ["sealed-record-invalid"] and not looper.node.offered


def test_a_cancelled_loop_out_is_not_claimed(looper):
    looper("cancel", looper.start()["loop_out"]["id"], "--wait", "0s", fails=Waiting.exit_code)
    looper.lock()
    shown = looper.step()
    assert (shown.status, shown.code, looper.node.offered) == ("failing", "payment-withdrawn", [])


def test_after_a_claim_a_lapsed_request_is_not_made_again_and_a_crumb_is_not_claimed(looper):
    looper.start()
    lockup = looper.lock()
    looper.step()
    looper.node.offered.clear()
    looper.node.undo(6)
    looper.lock(7, short_sats=20_000)
    with looper.opened() as (_, wallet):
        [row] = wallet.ledger.index.channels.requested()
        wallet.ledger.append([ChannelResultRecord(0, row.payment, row.request_id, b"", 0, True, "")])
        looper.start()
        payment = wallet.ledger.index.load(row.payment)
    assert payment.stop and payment.channel.requests == 1 and not looper.node.offered
    looper.node.confirm(lockup)
    assert looper.step().status == "claiming" and looper.node.offered
