"""A loop out whose client pauses, ends or has a failing backend, and what the owner is told of that."""

import time
from contextlib import suppress
from copy import copy
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest
from worlds.paper_loops import SATS, lending, looper  # noqa: F401

from assent._client.channels.loop_out import rules
from assent._client.settings.loop_out_config import LoopOutConfig
from assent._client.settings.service_config import ServiceConfig
from assent._device.channels.checks import only_from_host
from assent._device.checks.doctor import find_problems
from assent._device.monitoring.readings import read_parties
from assent._device.monitoring.wallet_samples import wallet_samples
from assent.events import ignore
from assent.service import loop_outs
from assent.service.events import ChannelsFollowed
from assent.service.requests import OpenRequests
from assent.service.status import StatusBoard
from assent.service.worker import WalletWorker
from chain.agreeing import CrossChecked
from chain.electrum import Electrum
from chain.source import ChainFault, ChainTx
from cluster.errors import ChainError, Refused, StateError
from cluster.io.walletdb.backend_config import ElectrumBackend, NodeBackend
from cluster.io.walletdb.backends import split_backends
from cluster.process.device_snapshots import NEEDED, write_snapshot
from cluster.process.party import opened
from cluster.process.settings.config import read_config
from lightning.bolt3.tx import Input, Output, Tx
from taproot import Network, address_to_script

# ruff: noqa: F811 -- fixtures


class Killed(BaseException):
    pass


def raising(error):
    def act(*_):
        raise error

    return act


def claiming(looper):
    looper.start()
    lockup = looper.lock()
    assert looper.step().status == "claiming"
    return lockup


def test_a_tip_that_grows_old_during_the_fee_estimate_gets_no_preimage(looper, monkeypatch):
    def stall():
        looper.cluster.advance(2_000)
        raise ChainFault("no answer")

    looper.start()
    looper.lock()
    looper.node.age_s = 7_199
    monkeypatch.setattr(looper.node, "rate", stall)
    assert (looper.step().status, looper.node.offered) == ("paying", [])


@pytest.mark.parametrize("has_left", [False, True])
def test_after_the_timeout_a_claim_that_may_never_have_left_waits_for_the_payments_end(
    looper, monkeypatch, has_left
):
    looper.start()
    looper.lock()
    with monkeypatch.context() as patch, suppress(Killed):
        send = looper.node.send
        patch.setattr(looper.node, "send", lambda raw: raising(Killed)(has_left and send(raw)))
        looper.step()
    before = len(looper.node.offered)
    looper.leave(0)
    assert (looper.step().status, len(looper.node.offered)) == ("claiming", before)
    looper.settle() if has_left else looper.release(fail=True)
    looper.start()
    assert len(looper.node.offered) > before


def test_after_the_timeout_a_claim_that_has_left_needs_no_receipt(looper):
    claiming(looper)
    looper.leave(0)
    assert looper.step().claim_fee_sats == sent_fee(looper) == looper.swap.sats // 2


def sent_fee(looper):
    return looper.swap.sats - looper.node.offered[-1].outputs[0].sats


SERVERS = tuple(ElectrumBackend("127.0.0.1", port, False) for port in (1, 2))


def break_sync(looper, patch, how):
    """Put a backend that is down or stuck before the good one, or have both refuse the wallet's addresses."""
    other = copy(looper.node)
    other.made, other.age_s, other.send = list(other.made), 7_201, ignore
    if how == "flooded":
        other.blocks = looper.node.blocks = other.indexed = raising(ChainFault("history too large"))

    def connect(file, network, places, *_):
        if how == "down" and SERVERS[0] in places:
            raise ChainFault("no answer")
        return CrossChecked([other if place == SERVERS[0] else looper.node for place in places])

    patch.setattr(
        "assent._client.syncing.state.read_config", lambda it: replace(read_config(it), chain=SERVERS)
    )
    patch.setattr("assent._client.syncing.state.connect_backends", connect)


@pytest.mark.parametrize("how", ["down", "stuck", "flooded"])
def test_the_fee_rises_in_a_command_and_in_the_service_without_a_sync(looper, monkeypatch, how):
    claiming(looper)
    break_sync(looper, monkeypatch, how)
    looper.mine(2)
    looper.start()
    assert sent_fee(looper) == 304
    with looper.opened() as (client, wallet):
        requests = OpenRequests(ignore, looper.datadir, looper.keys)
        worker = WalletWorker(client, wallet, requests, ServiceConfig())
        for left, fee_sats in ((7, 1_824), (6, 3_952), (2, looper.swap.sats // 2)):
            looper.leave(left)
            looper.cluster.advance(61_000)
            worker.step()
            assert sent_fee(looper) == fee_sats


def test_a_stored_bid_that_the_backend_refuses_as_too_high_is_followed_by_a_lower_one(looper, monkeypatch):
    claiming(looper)
    looper.leave(6)
    with monkeypatch.context() as patch:
        patch.setattr(rules, "next_fee_sats", lambda *_: looper.swap.sats // 2)
        patch.setattr(looper.node, "send", raising(ChainFault("max-fee-exceeded")))
        assert looper.step().claim_fee_sats == looper.swap.sats // 2
    monkeypatch.setattr("lightning.fee_ladder.MAX_FEERATE", 10_000)  # these members lend only small amounts
    assert looper.step().claim_fee_sats == sent_fee(looper) == 1_216
    looper.leave(2)
    assert looper.step().claim_fee_sats == sent_fee(looper) == 10 * looper.node.offered[-1].weight()
    looper.confirm_claim()
    assert looper.step().status == "proving"


@pytest.mark.parametrize("how", ["down", "stuck"])
@pytest.mark.parametrize("is_stored", [False, True])
def test_without_a_sync_no_first_claim_is_made_or_sent_late(looper, monkeypatch, how, is_stored):
    looper.start()
    looper.lock()
    if is_stored:
        with monkeypatch.context() as patch, suppress(Killed):
            patch.setattr(looper.node, "send", raising(Killed))
            looper.step()
    break_sync(looper, monkeypatch, how)
    looper.leave(0 if is_stored else 100)
    looper.step()
    assert not looper.node.offered


def test_without_a_sync_a_mined_claim_goes_on_only_after_a_reorg(looper, monkeypatch):
    claiming(looper)
    looper.node.confirm()
    looper.step()
    break_sync(looper, monkeypatch, "down")
    looper.mine(2)
    assert looper.step().claim_fee_sats == 152
    looper.node.undo(3)
    looper.mine(4)
    assert looper.step().claim_fee_sats == sent_fee(looper) == 304


def test_a_backend_alone_keeps_its_headers_unless_it_shares_them():
    def files(*places):
        return {tuple(alone): file.name for file, alone in split_backends(Path("h"), places)}

    (one, two), a, b = SERVERS, NodeBackend("a"), NodeBackend("b")
    assert files() == {(): "h"} and files(one, two) == {(one,): "h", (two,): "h-2"}
    assert files(one, a) == {(a,): "h", (one,): "h-2"}
    assert files(a, one, b) == {(one,): "h-2", (a,): "h-3", (b,): "h-4"}


def refuse_history(looper, monkeypatch):
    """Act as an Electrum server does once the provider has paid the lockup's script too often."""
    blocks = looper.node.blocks

    def refusing(scripts, *heights):
        if address_to_script(looper.swap.address, Network.REGTEST) in scripts:
            looper.node.away = True
            raise ChainFault("history too large")
        return blocks(scripts, *heights)

    monkeypatch.setattr(looper.node, "blocks", refusing)
    monkeypatch.setattr(looper.node, "close", lambda: setattr(looper.node, "away", False))


def test_a_lockup_that_can_no_longer_be_scanned_is_still_claimed_and_proven(looper, monkeypatch):
    claiming(looper)
    refuse_history(looper, monkeypatch)
    looper.mine(2)
    assert (looper.step().claim_fee_sats, looper.errors) == (304, ["backend-unreachable"])
    looper.settle()
    looper.confirm_claim()
    done = looper.start(fails=0)["loop_out"]
    assert (done["status"], done["claim_fee_sats"]) == ("done", 304)


def test_a_lockup_that_can_never_be_scanned_is_given_up(looper, monkeypatch):
    looper.start()
    looper.lock()
    refuse_history(looper, monkeypatch)
    assert looper.step().status == "paying"
    looper.leave(71)
    assert (looper.step().status, looper.node.offered) == ("failing", [])


@pytest.mark.parametrize("reply", ["inf", 1e302])
def test_an_estimate_that_would_overflow_is_a_fault_of_the_backend(reply):
    server = SimpleNamespace(where="x", _session=SimpleNamespace(results=lambda _: [reply]))
    with pytest.raises(ChainFault):
        Electrum.rate(server)


def test_a_command_reveals_no_preimage_of_a_loop_out_that_it_does_not_wait_for(looper):
    looper.start("--key", "a")
    looper.lock()
    looper.start("--key", "b")
    assert not looper.node.offered


def test_a_removed_client_with_a_snapshot_and_no_database_still_raises_the_fee(looper, monkeypatch):
    claiming(looper)
    with opened(looper.datadir) as party:
        write_snapshot(party.store, NEEDED["client"])
    looper.lose_database()
    monkeypatch.setattr("cluster.process.device_connection.check_member", raising(StateError("removed")))
    looper.mine(2)
    assert looper.start()["loop_out"]["claim_fee_sats"] == 304 and "removed" in looper.said


def unserved(looper):
    """Return the findings in the metrics while no service runs, which must be those of `doctor`."""
    samples = wallet_samples(read_parties([looper.datadir], needs_service=False)[0])
    found = dict(sample.labels[1:] for sample in samples if sample[0] == "channel_finding")
    assert {it.code for it in find_problems(looper.datadir, ignore) if "loop" in it.code} == found.keys()
    return found


def served(looper, board=None):
    """Return the findings that a service would send from a member's device, while the host says nothing."""
    board = board or StatusBoard(ignore)
    board.report(ChannelsFollowed("channels"))
    with looper.opened() as (client, wallet):
        wallet.progress = board.report
        WalletWorker(client, wallet, OpenRequests(ignore, looper.datadir, looper.keys), ServiceConfig())
    return {it.code: it.severity for health in board.channels() for it in only_from_host(health).findings}


def test_an_unmined_claim_is_a_finding_until_it_is_mined(looper):
    looper.start()
    assert (unserved(looper), served(looper)) == ({"loop-out-unserved": "info"}, {})
    claiming(looper)
    assert (unserved(looper), served(looper)) == ({"loop-out-unserved": "warning"}, {})
    looper.mine(6)
    looper.step()
    assert served(looper) == {"loop-out-at-risk": "critical"} and "loop-out-at-risk" in unserved(looper)
    looper.node.confirm()
    looper.step()
    assert not served(looper)


def test_a_claim_is_at_risk_when_the_backend_shows_no_blocks(looper):
    claiming(looper)
    looper.cluster.advance(2 * 3_600_000 + 1_000)
    assert served(looper) == {"loop-out-at-risk": "critical"}


def test_a_loss_is_a_finding_for_a_week_although_the_host_shows_no_receipt(looper, monkeypatch):
    lockup = claiming(looper)
    looper.leave(0)
    looper.node.confirm(ChainTx.read(Tx((Input(lockup.txid, 0, 0),), (Output(1_000, b"\x51"),)).to_bytes()))
    looper.mine(5)
    assert "may have" in looper.start(fails=ChainError.exit_code)["error"]["text"]
    assert served(looper) == unserved(looper) == {"loop-out-lost": "warning"}
    monkeypatch.setattr(time, "time", lambda: looper.cluster.now_s + 7 * 86_400 + 1)
    assert not unserved(looper)


def test_an_automatic_start_that_keeps_failing_is_a_finding_until_one_works(looper, monkeypatch):
    board, seen, results = StatusBoard(ignore), [], [Killed(), None, *[Refused("no")] * 3]

    def start(*_):
        seen.append(list(served(looper, board)))
        if error := results.pop():
            raise error

    monkeypatch.setattr(loop_outs, "start_if_due", start)
    with suppress(Killed):
        loop_outs.keep_receivable(board.report, looper.datadir, looper.keys, LoopOutConfig(""))
    assert seen == [[], [], [], ["loop-out-failing"], []]


def test_an_automatic_loop_out_that_the_members_refuse_is_a_finding(looper):
    looper.provider.lie = {"onchain_sats": SATS - 5_000}
    config = LoopOutConfig(looper.provider.url, below_sats=10**8, amount_sats=SATS)
    name = bytes.fromhex(loop_outs.start_if_due(looper.datadir, looper.keys, config).id)
    looper.serve(lambda wallet: wallet.ledger.index.load(name).stop)
    assert (looper.step().status, served(looper)) == ("failed", {"loop-out-failing": "warning"})
