"""home.yaml, phone.yaml and offline.yaml pay as shipped, on a computer, a phone's judge and an air-gapped signer."""

from __future__ import annotations

from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from profiles.shipped import shipped, texts
from worlds.air_gapped import SafeWorld
from worlds.members import HOUR_MS
from worlds.spends import STRANGER

from assent.cli.commands import run
from cluster.errors import ClusterError
from cluster.features.phone.device.vault import AskingJudge
from cluster.io.settings.files import profile_of_texts
from cluster.protocol.requests.subject import request_number
from cluster.signer.node.owner_commands import Answer, ClockConfirmed
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt

BTC = 10**8
FRIEND, RESCUE = (min(shipped("home").lists[name].scripts) for name in ("friends", "rescue"))


class Personal(SafeWorld):
    def name_nodes(self):
        return ("home", "phone", "offline")

    def _roster(self):
        roster = super()._roster()
        return replace(roster, nodes=tuple(replace(node, role=node.name) for node in roster.nodes))

    def adopt(self, name, _text):
        super().adopt(name, texts(name).text)

    def judge(self, name):
        if name != "phone":
            return super().judge(name)
        judge = AskingJudge(self.roster, self.key(name), profile_of_texts, self.seats[name].chain)
        judge.vault = SimpleNamespace(is_open=True)
        return judge

    def approved(self, script, sats, *owners):
        coins = [Coin(OutPoint(self.entropy(), 0), sats + 500, WalletPath(0, 0))]
        view = self.asks(
            build_psbt(self.wallet.public, coins=coins, payments=[Payment(script, sats)], fee_sats=500)
        )
        assert not self.is_paid(view)
        for name in owners:
            if name == "phone":  # the passkey that approves also confirms the date
                self.answer(name, ClockConfirmed())
            self.answer(name, Answer(view.subject.request_id, True, request_number(view.subject.request_id)))
        return view


@pytest.fixture
def world():
    return Personal().with_wallet()


def test_the_signers_file_needs_no_clock(tmp_path):
    file = str(tmp_path / "offline.yaml")
    assert run(["policy", "new", "offline", "--network", "regtest", "--out", file]) == 0
    assert run(["policy", "lint", "--offline", file]) == 0


@pytest.mark.parametrize(
    ("script", "sats", "owners"),
    [
        (FRIEND, BTC // 100, ["phone"]),
        (FRIEND, BTC // 10, ["phone"]),
        (STRANGER, BTC // 10, ["home", "phone"]),
    ],
    ids=["small", "larger", "stranger"],
)
def test_home_and_the_phone_pay_the_lower_tiers(world, script, sats, owners):
    assert world.is_paid(world.approved(script, sats, *owners))


def test_the_largest_tier_takes_twelve_hours_and_the_signer(world):
    view = world.approved(FRIEND, BTC)
    with pytest.raises(ClusterError):
        world.export(view)
    world.later(12 * HOUR_MS)
    assert not world.is_paid(view)
    world.round_trip(view)
    assert world.is_paid(view)


@pytest.mark.parametrize(
    ("script", "sats", "left", "lost"),
    [(STRANGER, BTC // 10, "home", "phone"), (RESCUE, 300 * BTC, "phone", "home")],
    ids=["stranger", "rescue"],
)
def test_the_signer_stands_in(world, script, sats, left, lost):
    view = world.approved(script, sats, left)
    world.switch_off(lost)
    world.round_trip(view)
    assert world.is_paid(view)
