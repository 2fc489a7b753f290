"""A loop out starts only beside a wallet service, and a client with nothing but its seed can finish it."""

import shutil

import pytest
from msgspec.structs import replace
from worlds.damage import altered
from worlds.paper_loops import SATS, lending, looper  # noqa: F401

from assent._client.channels.loop_secrets import LoopSecrets
from assent._client.channels.news_line import news_line
from assent._client.payment_state.loop_outs import all_loops
from cluster.errors import StateError
from cluster.features.channels.host.context import SETTLE_MS
from cluster.features.channels.protocol.clients.payments import PayTrouble
from cluster.features.channels.protocol.kept_orders import KEPT_BLOCKS, AskKeptOrder, KeptOrder
from cluster.features.channels.signer.funding_gate import FundingGate

# ruff: noqa: F811 -- fixtures


def recover(looper):
    """Replace the client by one without any record of its payments, and let its service ask the members."""
    shutil.rmtree("client")
    shutil.copytree("made", "client")
    serve(looper)


def serve(looper, ms=3_000):
    end_ms = looper.cluster.now.monotonic_ms + ms
    looper.serve(lambda wallet: looper.cluster.now.monotonic_ms >= end_ms)


def known(looper):
    """Return the facts of the newest swap, if the client has them."""
    loops = looper("channel", "loop-outs")["loop_outs"]
    return next((loop for loop in loops if loop["payment_hash"] == looper.swap.payment_hash.hex()), None)


def finish(looper, started):
    looper.confirm_claim()
    looper.step()
    serve(looper)
    done = known(looper)
    assert (done["status"], done["received_sats"]) == ("done", looper.node.offered[-1].outputs[0].sats)
    for fact in ("id", "address", "provider", "amount_sats", "timeout_height"):
        assert done[fact] == started[fact]


def test_without_a_service_none_starts_but_an_open_one_is_followed(looper):
    looper.is_served = False
    assert looper.start(fails=StateError.exit_code)["error"]["code"] == "service-not-running"
    assert not looper.provider.swaps and not looper("channel", "loop-outs")["loop_outs"]
    looper.is_served = True
    started = looper.start()["loop_out"]
    looper.is_served = False
    assert looper.start()["loop_out"]["id"] == started["id"]


def test_a_recovered_client_claims_and_pays_once_and_the_members_then_drop_the_order(looper):
    before, started = looper.ours_msat(), looper.start()["loop_out"]
    recover(looper)
    looper.lock()
    assert looper.step().status == "claiming"
    preimage = looper.node.offered[-1].inputs[0].witness[1]
    assert not any(preimage in record.body for seat in looper.cluster.seats.values() for record in seat.disk)
    looper.settle()
    finish(looper, started)
    assert before - looper.ours_msat() == 1000 * SATS
    recover(looper)
    assert known(looper) is None


def test_it_claims_a_settled_payment_late_although_the_host_hides_its_end(looper):
    started = looper.start()["loop_out"]
    looper.lock()
    looper.step()
    looper.settle()
    looper.leave(20)
    looper.cluster.lie = lambda news: replace(news, payments=(), proofs=())
    recover(looper)
    sent = len(looper.node.offered)
    assert looper.step().status == "claiming" and len(looper.node.offered) > sent
    finish(looper, started)


def test_the_members_keep_an_order_across_a_restart_until_it_has_long_timed_out(looper, monkeypatch):
    looper.start()
    for name in looper.cluster.node_names:
        looper.cluster.restart(name)
    looper.cluster.run(ms=SETTLE_MS)
    recover(looper)
    assert known(looper)["status"] == "paying"
    with monkeypatch.context() as patch:
        patch.setattr(FundingGate, "tip", looper.swap.timeout + KEPT_BLOCKS + 1)
        recover(looper)
    assert known(looper) is None


def test_an_order_without_sealed_secrets_is_finished_from_the_clients_records(looper, monkeypatch):
    monkeypatch.setattr(LoopSecrets, "for_order", lambda *_: None)
    started = looper.start()["loop_out"]
    serve(looper)
    looper.lock()
    looper.step()
    looper.settle()
    finish(looper, started)


def test_a_failed_loop_out_does_not_come_back(looper):
    looper.start()
    looper.release(fail=True)
    looper.cluster.run(ms=3_000)
    recover(looper)
    assert known(looper) is None


def test_a_client_that_has_its_records_stores_nothing_twice(looper):
    looper.start()
    before = known(looper)
    serve(looper)
    assert known(looper)["created_ms"] == before["created_ms"]
    with looper.opened() as (_, wallet):
        assert len(all_loops(wallet.book)) == 1


def test_a_forged_order_or_preimage_is_ignored(looper):
    def lie(change):
        def told(news):
            kept = news.kept_order
            return replace(news, kept_order=change(kept)) if kept and kept.request else news

        looper.cluster.lie = told
        recover(looper)

    looper.start()
    lie(lambda kept: KeptOrder(replace(kept.request, signature=altered(kept.request.signature, 40))))
    assert known(looper) is None
    lie(lambda kept: replace(kept, preimage=bytes(32)))
    looper.lock(depth=1)
    assert looper.step().status == "paying" and not looper.node.offered


@pytest.mark.parametrize("is_own", [False, True])
def test_the_host_fetches_only_the_senders_orders_from_a_member(looper, is_own):
    member = len(looper.cluster.node_names) if is_own else 0
    with looper.opened() as (client, wallet), news_line(client, wallet.known.wallet) as line:
        key = client.keys.identity().public if is_own else bytes(32)
        news = line.ask(AskKeptOrder(member, key, b""))
    assert (news.refused.tag, news.kept_order) == (PayTrouble.BAD_REQUEST, None)
