# tier: ci
"""The terminal, the dashboard and the phone show the same, true state of each payment, whatever happens to it.

`ASSENT_SCREEN_SEEDS=1-50` runs other histories.
"""

import os
import random
import re
from contextlib import ExitStack
from itertools import combinations

import pytest
from ui.test_acts import Page
from worlds.homely import PASS
from worlds.paper_money import POLICY
from worlds.paper_queue import script_of
from worlds.phone_app import PhoneApp
from worlds.repeats import few

from assent.cli.commands import run
from assent.cli.money.payments import _WORDS
from chain.source import ChainTx
from cluster.protocol.records.table import read
from cluster.protocol.requests.service.payment_stages import NOBODY_PAID, Stage
from cluster.signer.node.owner_commands import Answer, Freeze, Thaw
from taproot import Network, script_to_address

FIRST, LAST = map(int, os.environ.get("ASSENT_SCREEN_SEEDS", "1-6").split("-"))
NODES = ("node0", "node1", "node2")
TIERS = POLICY.replace(
    "  - {name: any, when: {pays_only: anyone}, then: approve}\n",
    "  - {name: s, when: {pays_only: [anyone, own], sent_up_to: 20_000sat, fee_rate_up_to: 10sat/vB}, then: approve}\n"
    "  - {name: other, when: {pays_only: [anyone, own]}, then: ask}\n"
    "change: {cooldown: 48h}\n",
)
STEPS = {
    "pay": 4,
    "approve": 4,
    "refuse": 2,
    "bump": 3,
    "cancel": 3,
    "mine": 2,
    "mine_any": 2,
    "reorganise": 2,
    "freeze": 1,
    "propose": 1,
    "restart": 2,
}


class History:
    """A 2-of-3 whose node1 is a phone. Payment number N pays payee N."""

    def __init__(self, app, seed, stack):
        self.app, self.pocket, self.world, self.chain = app, app.pocket, app.world, app.pocket.node
        self.draw, self.service = random.Random(seed), stack
        self.page = Page(self.pocket.datadir)
        self.is_serving, self.frozen, self.count = False, False, 0
        self.requests, self.stages, self.deepest = {}, set(), len(self.chain.made)

    def command(self, *words):
        assert run([*words, "--datadir", "client", "--wait", "0s", *PASS]) != 1, "a bug"

    def pay(self):
        self.count += 1
        address = script_to_address(script_of(self.count), Network.REGTEST)
        self.command("pay", address, self.draw.choice(["9_000sat", "30_000sat"]), "--fee", "2sat/vB")

    def bump(self):
        for payment in self._one_open():
            self.command("bump", payment["id"], "--fee", self.draw.choice(["6sat/vB", "30sat/vB"]))

    def cancel(self):
        for payment in self._one_open():
            self.command("cancel", payment["id"], *self.draw.choice([(), ("--fee", "40sat/vB")]))

    def approve(self, *, yes=True):
        questions = [(name, request_id) for name in NODES for request_id in self.questions(name)]
        for name, request_id in self.draw.sample(questions, min(len(questions), 1 + yes)):
            if name == "node1":
                self.app.asks("answer", proven=yes, id=request_id.hex(), yes=yes)
            else:
                self.world.answer(name, Answer(request_id, yes))

    def refuse(self):
        self.approve(yes=False)

    def mine(self):
        for _ in range(self.draw.choice([1, 1, 7])):
            self.chain.confirm()

    def mine_any(self):
        """Mine a signed transaction, wanted or not."""
        if minable := self.minable():
            self.chain.confirm(self.draw.choice(minable))

    def reorganise(self):
        if len(self.chain.made) > self.deepest:
            self.chain.undo(1)
            self.chain.mine([])
            self.chain.mine([])

    def freeze(self):
        self.frozen = not self.frozen
        self.world.answer("node2", (Freeze if self.frozen else Thaw)(self.pocket.wallet.wallet_id))

    def propose(self):
        """Lower one node's limit at once, or begin to raise it."""
        policy = TIERS.replace("20_000sat", self.draw.choice(["5_000sat", "50_000sat"]))
        self.world.perform("node2", self.world.propose_policy("node2", policy))

    def restart(self):
        """Stop or start the wallet service, and restart a node."""
        self.service.close()
        self.world.restart(self.draw.choice(["node0", "node2"]))
        self.is_serving = not self.is_serving
        if self.is_serving:
            self.service.enter_context(self.pocket.serving())

    def step(self, name):
        getattr(self, name)()
        self.world.run(ms=12_000 if name == "restart" else 1_000)
        if self.is_serving:
            self.pocket.serve(5)
        for payment in self.pocket.payments()[-4:]:
            self.check(payment)

    def check(self, payment):
        stage = self.shown_stage(payment["id"])
        self.stages.add(stage)
        is_known = any(attempt["signed"] for attempt in payment["attempts"] if attempt["role"] != "cancel")
        addresses = {output["address"] for output in payment["outputs"]}
        if stage in NOBODY_PAID and any(addresses & payees_of(tx) for tx in self.minable()):
            assert not is_known, f"it is {stage}, but a signed transaction can pay"
            assert "can still be mined" in self.terminal(payment["id"])
        check_demands(payment)
        requests = self.requests.setdefault(payment["id"], set())
        requests.add(payment["request_id"])
        if payment["final"] and self.is_serving:
            asked = {request_id.hex() for name in NODES for request_id in self.questions(name)}
            assert asked.isdisjoint(requests), "a final payment still asks"

    def shown_stage(self, payment_id):
        """Return the stage that every screen shows, in its lists and on its own."""
        stages = set()
        for act in (self.page, self.app.act):
            overview = act("holdings", wallet="vault", fresh=True)
            stages.add(act("payment", wallet="vault", payment=payment_id)["stage"])
            stages.update(row["stage"] for row in overview["payments"] if row["id"] == payment_id)
            stages.update(row["stage"] for row in overview["history"] if row["payment"] == payment_id)
        assert len(stages) == 1, f"the screens show {stages}"
        stage = Stage(stages.pop())
        assert _WORDS.get(stage, stage.value) in self.terminal(payment_id)
        return stage

    def terminal(self, payment_id):
        self.pocket.capsys.readouterr()
        assert run(["payments", payment_id, "--datadir", "client"]) == 0
        return self.pocket.capsys.readouterr().out

    def questions(self, name):
        if name == "node1":
            return [bytes.fromhex(it["id"]) for it in self.app.asks("pending")["pending"]]
        return [question.subject for question in self.world.node(name).questions(self.world.now)]

    def minable(self):
        finals = (read(record) for record in self.world.seats["coord"].disk if record.kind == "final")
        signed = [ChainTx.read(final.transaction) for final in finals]
        return [tx for tx in signed if self.chain._standing([tx])]

    def _one_open(self):
        payments = [payment for payment in self.pocket.payments() if not payment["final"]][-2:]
        return self.draw.sample(payments, min(1, len(payments)))


def payees_of(tx):
    return {script_to_address(script, Network.REGTEST) for script, _ in tx.pays}


def check_demands(payment):
    """Check that each pair of nodes that have not refused has as many as a sentence says must act."""
    willing = set(NODES) - {said["node"] for said in payment["approvals"] if said["decision"] == "refuse"}
    for sentence in payment["explanation"].split("; "):
        if " must " in sentence and (named := set(re.findall(r"node\d", sentence))):
            count = 1 if " or " in sentence else 2 if "2 of" in sentence else len(named)
            assert all(len(named.intersection(pair)) >= count for pair in combinations(willing, 2)), sentence


@pytest.mark.parametrize("seed", few(range(FIRST, LAST + 1), 2))
def test_all_screens_show_the_same_true_state(tmp_path, monkeypatch, capsys, seed):
    app = PhoneApp.make(tmp_path, monkeypatch, capsys, policy=TIERS, coins=(100_000,) * 8)
    with ExitStack() as stack:
        history = History(app, seed, stack)
        middle = history.draw.choices(list(STEPS), list(STEPS.values()), k=24)
        for name in ("pay", *middle):
            history.step(name)
        if not history.is_serving:
            history.step("restart")
        for _ in range(6):
            history.chain.confirm()
        history.step("mine")
    assert len(history.stages) > 2
