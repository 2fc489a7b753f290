"""A couple's cluster on the ready policies: two partners and a spare, which may be air-gapped."""

from __future__ import annotations

from types import SimpleNamespace

from worlds.air_gapped import DAY_MS, SafeWorld
from worlds.pairings import READY
from worlds.spends import STRANGER

from cluster.features.pairing.protocol.set_ups import node_policies
from cluster.features.phone.device.vault import AskingJudge
from cluster.io.settings.files import profile_of_texts
from cluster.protocol.machine.step import Now
from cluster.protocol.requests.subject import request_number
from cluster.signer.node.owner_commands import Answer
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt

ANN, BOB, SPARE = "node0", "node1", "node2"
HOUR_MS = 3_600_000


class CoupleWorld(SafeWorld):
    """`phone` names a node that judges as a phone does. `wrong_ms` says how far each wall clock is ahead."""

    def __init__(self, *, air_gapped=False, phone=""):
        self.phone, self.share, self.wrong_ms = phone, SimpleNamespace(is_open=True), {}
        super().__init__(away=int(air_gapped))
        self.with_wallet()
        self.run(ms=1_000)

    def adopt(self, name, policy):
        texts = node_policies("couple", self.roster, READY, last=SPARE)
        super().adopt(name, texts[self.node_names.index(name)])

    def judge(self, name):
        if name != self.phone:
            return super().judge(name)
        judge = AskingJudge(self.roster, self.key(name), profile_of_texts, self.seats[name].chain)
        judge.vault = self.share
        return judge

    def clock(self, name):
        return Now(self.now.wall_ms + self.wrong_ms.get(name, 0), self.now.monotonic_ms)

    def pays(self, sats=500_000_000, *, coin=1, life_ms=7 * DAY_MS):
        """Request a payment to a stranger with a fee of 500 sat, and let the online nodes judge it."""
        coins = [Coin(OutPoint(bytes([coin]) * 32, 0), sats + 500, WalletPath(0, 0))]
        psbt = build_psbt(self.wallet.public, coins=coins, payments=[Payment(STRANGER, sats)], fee_sats=500)
        view = self.request(self.wallet, psbt, life_ms=life_ms)
        self.run(ms=2_500)
        return view

    def approve(self, view, *names):
        request_id = view.subject.request_id
        for name in names:
            self.answer(name, Answer(request_id, True, request_number(request_id)))
        self.run(ms=1_000)

    def reject(self, view, name):
        self.answer(name, Answer(view.subject.request_id, False))
        self.run(ms=1_000)

    def judgement(self, view, name):
        """Return a node's current judgement of a request."""
        return self.node(name).ticket(view.subject.request_id).judgement

    def is_paid(self, view):
        return self.run(lambda: view.final is not None, ms=6_000)

    def has_signed(self, *names):
        return any(self.signed(name) for name in names)
