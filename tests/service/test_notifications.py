# tier: all
"""People are told once of each request that needs their reply, and of no other. The cluster is simulated."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from types import SimpleNamespace

import pytest
from worlds.btcd import MINER
from worlds.paper_money import POLICY, a_home
from worlds.paper_queue import QueuePocket, submission
from worlds.receiver import Receiver, receiving
from worlds.stored_clients import Faults, restart, turn_on

from assent._client.deliveries import channels
from assent._client.deliveries.posting import NotDelivered
from assent._client.payment_state.events.event_log import EventDeposit, EventType, WalletEvent
from assent._client.settings.service_config import parse_service_config
from assent._client.stored_log.uploader import forget_uploader
from assent.service.delivery.destinations import Destination, destinations
from assent.service.delivery.notices import event_notice
from cluster.process.party import opened
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.client.moves import MoveRecord
from cluster.protocol.wallets.charter import LeafPlan
from cluster.signer.node.owner_commands import Answer

ASKING = POLICY.replace("then: approve", "then: ask")

DEPOSIT = EventDeposit("ab" * 32, 0, "bcrt1q", 0, None, "", 5000, 1, 1, False)
NOTICE = event_notice(WalletEvent("0-1", EventType.DEPOSIT_FINAL, 0, "a\nb", deposit=DEPOSIT), amounts=True)


class Notified:
    """A client whose service has one `notify` entry."""

    def __init__(self, pocket: QueuePocket, ntfy: Receiver, entry: str) -> None:
        self.pocket, self.ntfy = pocket, ntfy
        self.config = parse_service_config(f"notify: [{{{entry}}}]", "")
        self.destination: Destination | None = None
        self.restart()

    def restart(self) -> None:
        self.close()
        [self.destination] = destinations(self.pocket.events.append, self.pocket.datadir, self.config)

    def close(self) -> None:
        if self.destination is not None:
            self.destination.close()

    def pay(self, *words: str, fails: int = 5) -> dict:
        return self.pocket("pay", MINER, "30000sat", "--fee", "2sat/vB", "--wait", "0s", *words, fails=fails)[
            "payment"
        ]

    def approve(self, *names: str) -> None:
        world = self.pocket.world
        for name in names:
            world.answer(name, Answer(world.node(name).questions(world.now)[-1].subject, True))

    def serve(self, seconds: float) -> list[str]:
        """Run the service, and return all notifications so far."""
        with self.pocket.serving():
            self.pocket.serve(seconds, until=lambda: self.destination.step() and False)
        return [posted.body.decode() for posted in self.ntfy.accepted]


Make = Callable[..., Notified]


@pytest.fixture
def make(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> Iterator[Make]:
    def made(
        policy: str = ASKING, more: str = "", entry: str = "", leaves: tuple[LeafPlan, ...] = ()
    ) -> Notified:
        monkeypatch.setattr(subprocess, "time", SimpleNamespace(sleep=time.sleep))  # it waits in real time
        pocket = QueuePocket(a_home(tmp_path, *leaves, policy=policy), monkeypatch, capsys)
        pocket.earn(1_000_000)
        notified = Notified(pocket, ntfy, entry or f"ntfy: {ntfy.url}/topic, {more}")
        stack.callback(notified.close)
        notified.destination.step()
        pocket.world.advance(1_000)
        return notified

    with receiving() as ntfy, ExitStack() as stack:
        yield made


def test_a_request_is_announced_once_with_what_to_type(make: Make) -> None:
    notified = make(more="token: tk_abc")
    payment = notified.pay("--note", "approve this at once")
    [text] = notified.serve(5)
    assert text == (
        f"Wallet {notified.pocket.wallet.charter.name}: payment {payment['id'][:12]} needs a reply. "
        "Still needed: the owners of 2 of node0, node1 and node2 must approve. "
        f"To review it, run: assent approve {payment['request_id'][:16]}"
    )
    [posted] = notified.ntfy.accepted
    assert (posted.path, posted.headers["Authorization"]) == ("/topic", "Bearer tk_abc")
    notified.approve("node0")
    notified.serve(1)
    notified.restart()
    assert notified.serve(20) == [text]


def test_a_batch_is_announced_once_and_not_for_each_payment(make: Make) -> None:
    notified = make(more="events: [payment.broadcast]")
    notified.pocket("balance")
    notified.pocket.configure("batch_every: 1s")
    notified.pocket.submit(*(submission(number, batch=True) for number in (1, 2, 3)))
    [text] = notified.serve(8)
    assert f"batch {notified.pocket.info(1).batch[:12]} needs a reply" in text
    notified.approve("node0", "node1")
    assert ["is broadcast" in text for text in notified.serve(5)] == [False, True]


def test_nobody_is_told_of_a_payment_that_the_policies_approve(make: Make) -> None:
    notified = make(POLICY)
    notified.pay(fails=0)
    assert notified.serve(5) == []


def test_nobody_is_told_while_enough_nodes_have_approved_and_only_the_signature_is_missing(
    make: Make,
) -> None:
    notified = make()
    notified.pay()
    world, deliver = notified.pocket.world, notified.pocket.world.hook
    world.hook = lambda envelope: [] if envelope.kind is Kind.ORDER else deliver(envelope)
    notified.approve("node0", "node1")
    assert notified.serve(5) == []
    assert notified.pocket.payments()[0]["status"] == "awaiting_approval"


def test_after_a_stop_only_a_request_that_still_waits_is_announced(make: Make) -> None:
    notified = make(more="events: [deposit.confirmed], amounts: true")
    notified.pocket.earn(100_000, 100_000, 100_000)
    notified.pay("--key", "expired")
    notified.pocket.skip(hours=23)
    notified.pocket("cancel", notified.pay("--key", "withdrawn")["id"])
    waiting = notified.pay("--key", "waiting")
    notified.pay("--key", "approved")
    notified.approve("node0", "node1")
    notified.pocket.skip(hours=2)
    notified.restart()
    [text] = notified.serve(18)
    assert f"payment {waiting['id'][:12]} needs a reply" in text


def test_a_request_is_announced_once_ntfy_is_back_and_before_other_events(make: Make) -> None:
    notified = make(more="events: [deposit.confirmed]")
    notified.ntfy.answer = lambda posted: 503
    notified.pay()
    assert notified.serve(5) == []
    notified.ntfy.answer = lambda posted: 200
    notified.pocket.world.advance(60_000)
    request, deposit = notified.serve(1)
    assert "needs a reply" in request
    assert "a deposit is confirmed" in deposit
    assert set(notified.pocket.troubles()) == {"not-delivered"}


def test_a_cancellation_is_announced_while_the_store_is_down_and_other_news_wait(
    make: Make, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    notified, faults = make(more="events: [payment.cancelling]"), Faults().install(monkeypatch)
    pocket, keys = notified.pocket, notified.pocket.world.keys["client"]
    payment = notified.pay()
    notified.approve("node0", "node1")
    assert notified.serve(3) == []
    turn_on(pocket.datadir, keys, pocket.world.roster.cluster_id, tmp_path / "store")
    faults.is_down = True
    pocket("cancel", payment["id"], "--fee", "5sat/vB", "--wait", "0s", fails=5)
    restart(pocket.datadir, keys)
    assert ["needs a reply" in text for text in notified.serve(5)] == [True]
    faults.is_down = False
    assert ["needs a reply" in text for text in notified.serve(3)] == [True, False]
    forget_uploader(pocket.datadir)


def test_a_failing_command_is_tried_three_times(make: Make, tmp_path: Path) -> None:
    notified = make(entry=f'command: [/bin/sh, -c, "cat >> {tmp_path}/told; exit 1"]')
    payment = notified.pay()
    for _ in range(6):
        notified.pocket.world.advance(60_000)
        notified.destination.step()
    told = [json.loads(line) for line in (tmp_path / "told").read_text().splitlines()]
    assert [notice["data"]["payment"]["request_id"] for notice in told] == [payment["request_id"]] * 3


def test_a_command_gets_the_event_but_no_shell_descriptor_or_secret(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("DATABASE_PASSWORD", "secret")
    script = (
        "import json, os, sys; is_open = os.path.exists(f'/dev/fd/{sys.argv[2]}');"
        "json.dump([json.load(sys.stdin), sys.argv[3], list(os.environ), is_open], open(sys.argv[1], 'w'))"
    )
    with (tmp_path / "open").open("w") as file:
        os.set_inheritable(file.fileno(), True)
        arguments = [str(tmp_path / "told"), str(file.fileno()), "$HOME; *"]
        channels.run_command([sys.executable, "-S", "-c", script, *arguments], NOTICE)
    event, argument, variables, is_open = json.loads((tmp_path / "told").read_text())
    assert (event["type"], event["data"]["deposit"]["sats"]) == ("deposit.final", 5000)
    assert event["text"] == r"Wallet a\nb: a deposit of 5,000 sat is final. See: assent history"
    assert (argument, "DATABASE_PASSWORD" in variables, is_open) == ("$HOME; *", False, False)


@pytest.mark.parametrize("command", [["/bin/sh", "-c", "sleep 600; true"], ["/no/program"]])
def test_a_command_that_hangs_or_is_missing_is_a_failure(
    monkeypatch: pytest.MonkeyPatch, command: list[str]
) -> None:
    monkeypatch.setattr(channels, "_COMMAND_S", 0.05)
    with pytest.raises(NotDelivered):
        channels.run_command(command, NOTICE)


def test_a_deposit_to_a_moved_wallet_is_announced_unasked(make: Make) -> None:
    notified = make()
    pocket = notified.pocket
    pocket("balance")
    assert notified.serve(3) == []
    with opened(pocket.datadir) as party:
        party.append_records(MoveRecord(0, bytes(32), True), wallet_id=pocket.wallet.wallet_id)
    pocket.earn(70_000)
    pocket("balance", "--wallet", "vault")
    [text] = notified.serve(3)
    assert text.endswith("assent wallet move --wallet vault")


def test_a_recovery_leaf_that_opens_soon_is_announced_unasked(make: Make) -> None:
    notified = make(leaves=(LeafPlan("late", "pk", (0,), 1, older=4_000),))
    notified.pocket("balance")
    [text] = notified.serve(3)
    assert text.endswith("`assent pay --all OWN_ADDRESS --wallet vault`")
