# tier: all
"""A change of the rescue reaches the channel wallet, and each command that `doctor` advises for its copies works."""

import json
import re
from pathlib import Path

import pytest
from worlds import homely
from worlds.channel_keys import make_channel_wallet
from worlds.homely import AT_NODE, PASS, Home

import assent
from assent._client.rescue.sweep import wallet_to_rescue
from assent._device.checks.doctor import find_problems
from assent.cli.commands import run
from assent.events import ignore
from assent.ui.node_seat import NodeSeat
from assent.ui.passphrase import Passphrases
from cluster.errors import StateError, Waiting
from cluster.features.pairing.protocol.set_ups import with_rescue
from taproot import Network, WalletPath
from taproot.scripts import script_to_address

SOLO = (Path(homely.__file__).parents[2] / "configs" / "solo.yaml").read_text().partition("\ntests:")[0]
LOST, NEW, OTHER = (script_to_address(b"\0\x14" + bytes([n]) * 20, Network.REGTEST) for n in (1, 2, 3))
RESCUED = with_rescue(SOLO, LOST)
DENY = f"\ndeny:\n  - {{name: thief, when: {{pays_any: [{OTHER}]}}}}\n"
BOARD = RESCUED.replace(
    "\ntiers:\n",
    "\ntiers:\n  - {name: board, when: {pays_only: anyone}, then: {ask: {people: {board: 1}}}}\n",
)
CHANGE = f"policy upgrade --rescue-to {NEW} --force"


class Owner:
    """The owner of node0, which has the wallets `vault` and `channels`."""

    def __init__(self, root, capsys, policy):
        self.home, self.capsys = Home.make(root, policy, people={"ann": ("board",)}), capsys
        self.world = self.home.world
        self.wallet = make_channel_wallet(self.world)
        self.world.run(ms=10_000)
        self.policies = self.world.node("node0").policies

    def types(self, command, codes=(0, 5)):
        self.capsys.readouterr()
        with self.home.running():
            code = run([*command.split(), "--json", *AT_NODE, *PASS])
        out = self.capsys.readouterr().out
        assert code in codes, out
        return json.loads(out)

    def sets(self, policy, more=""):
        Path("new.yaml").write_text(policy)
        return self.types(f"policy set new.yaml {more}")

    def edits_channels(self, old, new):
        text = self.policies.profiles.kept[self.wallet.wallet_id].text
        assert old in text
        self.sets(text.replace(old, new), "--wallet channels")

    def waits(self, hours=49):
        self.world.run(ms=1_000)
        self.world.advance(hours * 3_600_000)
        self.world.run(ms=10_000)

    def addresses(self):
        with self.home.running():
            return [
                " ".join(wallet_to_rescue(self.home.datadir, name).rescue_addresses)
                for name in ("vault", "channels")
            ]

    def findings(self):
        with self.home.running():
            problems = find_problems(self.home.datadir, ignore)
        return [problem for problem in problems if problem.code in {"no-rescue", "copied-rules-differ"}]

    def follows_doctor(self, count, only=slice(None)):
        findings, before = self.findings(), self.channels
        assert len(findings) == count and all(finding.is_reminder for finding in findings)
        for finding in findings[only]:
            self.types(re.search("`assent (.*?)`", finding.do)[1].replace("ADDRESS", NEW))
        self.waits()
        assert not self.findings()
        assert [tier.name for tier in self.channels.tiers] == ["channel", "small-invoice", "everything"]
        assert self.channels.channels.plain() == before.channels.plain()

    @property
    def channels(self):
        return self.policies.profiles.profile_for(self.wallet.wallet_id)

    @property
    def pending(self):
        return {change.terms.id for change in self.policies.own.pending.values()}


@pytest.fixture
def make(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("assent._device.checks.doctor.CONNECT_S", 0)
    return lambda policy=RESCUED: Owner(tmp_path, capsys, policy)


@pytest.mark.parametrize("old", [LOST, ""], ids=["lost", "none"])
def test_a_changed_rescue_address_reaches_the_channel_wallet(make, old):
    owner = make(with_rescue(SOLO, old))
    [planned] = owner.types(f"{CHANGE} --dry-run", [0])["channel_wallets"]
    assert planned["state"] == "available" and not owner.pending
    first = owner.types(CHANGE, [5])
    pending = owner.pending
    assert bytes.fromhex(first["channel_wallets"][0]["change"]["id"]) in pending
    owner.types(CHANGE, [5])
    assert owner.pending == pending and owner.addresses() == [old, old]
    owner.waits()
    assert owner.addresses() == [NEW, NEW] and not owner.findings()
    assert owner.types(CHANGE, [0])["channel_wallets"] == []


def test_the_channel_wallet_keeps_its_own_cooldown_fee_and_pending_change(make):
    owner = make()
    owner.edits_channels("cooldown: 48h", "cooldown: 4d")
    owner.edits_channels("fee: 5_000_000sat", "fee: 9_000sat")
    owner.edits_channels("close_fee: 20_000sat", "close_fee: 30_000sat")
    owner.types(CHANGE)
    owner.waits()
    assert owner.addresses() == [NEW, LOST] and LOST in owner.findings()[0].text
    owner.types(CHANGE, [5])
    owner.waits()
    assert owner.addresses() == [NEW, NEW] and owner.channels.rescue.fee_sats == 9_000
    assert "30_000sat" in owner.policies.profiles.kept[owner.wallet.wallet_id].text


def test_a_corrected_address_replaces_both_pending_changes(make):
    owner = make()
    owner.types(CHANGE.replace(NEW, OTHER))
    owner.types(CHANGE)
    owner.waits()
    assert owner.addresses() == [NEW, NEW]


def test_with_a_wallet_named_or_without_force_no_other_wallet_changes(make):
    owner = make()
    for wallet in ("", "--wallet channels"):
        assert (
            owner.types(f"policy upgrade --rescue-to {NEW} {wallet}", [4])["error"]["code"]
            == "upgrade-drops-rules"
        )
    for wallet in ("", "--wallet vault", "--wallet channels --set-up solo"):
        assert (
            owner.types(f"policy upgrade --copy deny {wallet}", [2])["error"]["code"] == "conflicting-options"
        )
    assert owner.types("policy upgrade --wallet channels", [0])["state"] == "current"
    owner.types(f"{CHANGE} --wallet vault")
    owner.waits()
    assert owner.addresses() == [NEW, LOST]


def test_another_address_is_kept_and_doctors_command_replaces_it(make):
    owner = make()
    owner.types(f"policy upgrade --wallet channels --rescue-to {OTHER} --force", [5])
    owner.waits()
    assert owner.types(CHANGE)["channel_wallets"][0]["state"] == "kept"
    owner.waits()
    assert owner.addresses() == [NEW, OTHER]
    owner.follows_doctor(1)
    assert owner.addresses() == [NEW, NEW]


def test_doctor_does_not_advise_to_undo_a_change_that_the_channel_wallet_got_first(make):
    owner = make()
    owner.sets(RESCUED.replace("cooldown: 48h", "cooldown: 4d"))
    owner.types(CHANGE)
    owner.waits()
    assert owner.addresses() == [LOST, NEW] and not owner.findings()


def test_a_refusal_for_the_channel_wallet_is_reported_and_a_repeat_finishes(make, monkeypatch):
    owner = make()
    with monkeypatch.context() as patch:
        patch.setattr("cluster.signer.node.policies.own_changes.MAX_A_DAY", 1)
        assert owner.types(CHANGE, [StateError.exit_code])["error"]["code"] == "rescue-not-copied"
    [first] = owner.pending
    owner.waits(24)
    owner.types(CHANGE, [5])
    assert owner.pending > {first}
    owner.waits(25)
    [finding] = owner.findings()
    assert owner.pending.pop().hex()[:16] in finding.do


def test_policy_set_carries_a_new_address_and_a_removal_at_once(make):
    owner = make()
    assert owner.sets(with_rescue(SOLO, NEW))["channel_wallets"][0]["state"] == "pending"
    owner.waits()
    assert owner.addresses() == [NEW, NEW]
    owner.edits_channels("close_fee: 20_000sat", "close_fee: 30_000sat")
    assert owner.sets(SOLO)["channel_wallets"][0]["replaces"]
    assert owner.addresses() == ["", ""]


def by_python(owner, text):
    with owner.home.running(), pytest.raises(Waiting) as waiting:
        assent.Node.open("node0", passphrase="correct horse").set_policy(text)
    assert all(change.hex()[:16] in str(waiting.value) for change in owner.pending)


def by_dashboard(owner, text):
    seat, draft = NodeSeat(owner.home.datadir), {"text": text, "base": "", "wallet": ""}
    with owner.home.running():
        [warning] = seat.ask({"do": "review-policy", **draft}, None)["warnings"]
        assert "channels gets the change too" in warning and not owner.pending
        _, proven = Passphrases(owner.home.datadir).prove("correct horse")
        assert seat.ask({"do": "set-policy", **draft}, proven)["change"]


@pytest.mark.parametrize("sets", [by_python, by_dashboard])
def test_the_python_api_and_the_dashboard_carry_a_new_address(make, sets):
    owner = make()
    sets(owner, with_rescue(SOLO, NEW))
    owner.waits()
    assert owner.addresses() == [NEW, NEW]


@pytest.mark.parametrize("sets", [by_python, by_dashboard])
def test_the_python_api_and_the_dashboard_report_a_refusal_for_the_channel_wallet(make, monkeypatch, sets):
    owner = make()
    monkeypatch.setattr("cluster.signer.node.policies.own_changes.MAX_A_DAY", 1)
    with pytest.raises(StateError) as error:
        sets(owner, with_rescue(SOLO, NEW))
    assert error.value.code == "rescue-not-copied" and owner.pending.pop().hex()[:16] in str(error.value)


@pytest.mark.parametrize(("cooldown", "address"), [("4d", LOST), ("47h", LOST), ("48h", NEW)])
def test_the_channel_wallets_pending_address_ends_only_with_the_nodes(make, cooldown, address):
    owner = make()
    owner.types(CHANGE)
    owner.sets(RESCUED.replace("cooldown: 48h", f"cooldown: {cooldown}"))
    owner.waits()
    assert owner.addresses() == [address, address]


@pytest.mark.parametrize("wallet", ["", "--wallet channels"])
def test_naming_the_active_address_again_takes_back_a_pending_one(make, wallet):
    owner = make()
    owner.types(CHANGE)
    owner.waits()
    owner.types(f"{CHANGE.replace(NEW, OTHER)} {wallet}", [5])
    owner.types(f"{CHANGE} {wallet}", [0])
    owner.waits()
    assert owner.addresses() == [NEW, NEW]


@pytest.mark.parametrize("index", [0, 1])
@pytest.mark.parametrize("has_node_one", [False, True])
def test_each_advice_of_doctor_gives_the_channel_wallet_a_rescue_address(make, has_node_one, index):
    owner = make(SOLO)
    if has_node_one:
        owner.world.propose_policy("node0", with_rescue(SOLO, NEW))
        owner.waits()
    owner.follows_doctor(2, slice(index, index + 1))
    assert owner.addresses() == [NEW, NEW]


def test_doctors_command_replaces_an_address_of_the_channel_wallet_itself(make):
    owner = make()
    owner.sets(with_rescue(SOLO, owner.wallet.public.address(WalletPath(0, 0))))
    owner.waits()
    owner.follows_doctor(1)
    assert owner.addresses() == [NEW, NEW]


def test_doctors_commands_add_and_remove_deny_rules_and_approvers(make):
    owner = make()
    owner.world.propose_policy("node0", BOARD.replace(LOST, NEW) + DENY)
    owner.waits()
    owner.follows_doctor(3)
    assert owner.channels.deny and owner.channels.tiers[-1].then.ask.people.groups == (("board", 1),)
    owner.sets(with_rescue(SOLO, NEW))
    owner.waits()
    owner.follows_doctor(2)
    ask = owner.channels.tiers[-1].then.ask
    assert ask.owner and not ask.people.groups and not owner.channels.deny


def test_a_copied_deny_rule_applies_at_once_and_keeps_the_wallets_own(make):
    owner = make()
    owner.edits_channels("\ntiers:", DENY.replace("thief", "mine").replace(OTHER, NEW) + "tiers:")
    owner.edits_channels("close_fee: 20_000sat", "close_fee: 30_000sat")
    owner.sets(RESCUED + DENY)
    owner.types("policy upgrade --wallet channels --copy deny", [0])
    assert {rule.name for rule in owner.channels.deny} == {"thief", "mine"}
