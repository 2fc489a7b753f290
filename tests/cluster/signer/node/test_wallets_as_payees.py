# tier: ci
"""A company refills one of its wallets from another, which its policies name as `wallet:hot`."""

from __future__ import annotations

import pytest
from worlds.audited_worlds import audit_of, blamed
from worlds.payees import ask, is_signed, shown
from worlds.seeded_company import SeededCompany
from worlds.suppliers import COMPANY, COOLDOWN_MS, HOUR_MS, SupplierWorld

from cluster.admin.policy.payee_finding import find_payee
from cluster.errors import UsageError
from cluster.features.pairing.ready_policies import with_payees
from cluster.io.settings.files import profile_of_text
from cluster.protocol.payees.known_wallets import KnownWallets
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.requests.changes.changed_destinations import ChangedDestinations
from cluster.signer.judge.noted_policy import noted_policy
from cluster.signer.judge.profiles import Texts
from cluster.signer.node.owner_commands import NothingToAnswer, PolicyProposed, WalletMoved
from policy.profile.named_wallets import NamedWallet
from taproot import Network, WalletPath, script_to_address

STRANGER = script_to_address(b"\x51\x20" + b"\x09" * 32, Network.REGTEST)


class TwoWallets(SupplierWorld):
    def __init__(self, policy: str = COMPANY) -> None:
        super().__init__(policy)
        self.hot = self.make_wallet(1, "hot")
        self.named = NamedWallet(self.hot.wallet_id, "hot")
        self.wait(1_000)

    def fetch(self, who: str):
        """Also fetch the wallets, as a command does."""
        device = super().fetch(who)
        self.perform(who, device.look(set(), self.now, self.entropy()))
        assert self.run(lambda: device.is_loaded, ms=20_000)
        return device

    def refills(self, branch: int, index: int) -> bool:
        return self.is_paid_unasked(self.hot.public.address(WalletPath(branch, index)))

    def set_policy(self, text: str, node: str = "node0") -> None:
        self.answer(node, PolicyProposed(text))
        self.settle()


def listing(item: object) -> str:
    return COMPANY.replace("    - own\n", f"    - {item}\n    - own\n", 1)


def denying(item: object) -> str:
    return COMPANY.replace(
        "\ntiers:\n", f"\ndeny: [{{name: never, when: {{pays_any: [{item}]}}}}]\ntiers:\n", 1
    )


@pytest.fixture
def world() -> TwoWallets:
    return TwoWallets()


def test_one_proposal_lets_the_company_refill_until_one_removal(world):
    proposal = world.propose_payee("ann", "wallet:hot", "")
    assert world.seen_by("ben", proposal).addresses == [str(world.named)]
    world.reply(proposal, "ben")
    assert not world.refills(0, 0)
    world.wait(COOLDOWN_MS)
    assert all(f"- {world.named}\n" in world.text(node) for node in world.node_names)

    world.restart("node0")
    world.settle()
    assert all(world.refills(0, index) for index in range(5, 125, 5))
    last = world.hot.public.own_indexes[-1]
    assert world.refills(1, last)
    assert not world.refills(1, last + 1)
    assert not world.is_paid_unasked(STRANGER)
    assert not blamed(audit_of(world))

    cara = world.fetch("cara")
    payee = find_payee("wallet:hot", NO_WALLET, cara.payees.book, cara.known_wallets, world.now.wall_ms)
    assert payee.addresses == [str(world.named)]
    assert world.ends(world.disallow("cara", *payee.addresses)) == {("in-force", "none")}
    assert world.text() == COMPANY
    assert not world.refills(0, 200)


def test_a_moved_wallet_is_not_paid_unasked_or_added(world):
    world.add("wallet:hot", "")
    assert world.refills(0, 5)
    for node in ("node0", "node1"):
        world.answer(node, WalletMoved(world.hot.wallet_id))
    world.settle(6_000)
    world.restart("node2")
    world.settle()
    assert not world.refills(0, 10)
    for known in (world.node("node2").judge.profiles.wallets, world.fetch("cara").known_wallets):
        with pytest.raises(ValueError, match="was moved"):
            known.resolve(world.named)


def test_a_wallet_that_suspended_nodes_can_spend_is_not_paid_or_added(world):
    world.add("wallet:hot", "")
    node = world.node("node0")
    known, script = node.judge.profiles.wallets, world.hot.public.script(WalletPath(0, 5))
    assert known.has(world.hot.wallet_id, script) is True
    world.suspend_alone("node1", "node0")
    world.suspend_alone("node2", "node0")
    assert known.has(world.hot.wallet_id, script) is None
    with pytest.raises(NothingToAnswer, match="suspended or removed nodes"):
        world.set_policy(denying("wallet:vault"))

    tighter = listing("wallet:hot").replace("sent_up_to: 0.5btc", "sent_up_to: 0.4btc")
    world.set_policy(tighter)
    assert world.usual("node0") == [40_000_000]
    assert str(world.named) in world.text()


def test_a_node_stores_the_id_and_refuses_a_wallet_that_it_does_not_know(world):
    unknown, misnamed = NamedWallet(bytes(32), "hot"), NamedWallet(world.wallet.wallet_id, "hot")
    for item, error in (("wallet:cold", "no such"), (unknown, "no such"), (misnamed, "has the id of")):
        with pytest.raises(NothingToAnswer, match=error):
            world.set_policy(denying(item))
    with pytest.raises(ValueError, match="only a running node"):
        world.node("node0").judge.profiles.entry_of(
            Texts(denying("wallet:hot")), NO_WALLET, at_ms=0, policy_ms=0
        )
    world.set_policy(denying("wallet:hot"))
    assert world.text() == denying(world.named)


def test_the_audit_blames_nodes_that_pay_a_stranger_as_the_wallet(world, monkeypatch):
    world.add("wallet:hot", "")
    with monkeypatch.context() as patch:
        patch.setattr(KnownWallets, "has", lambda *_: True)
        assert world.is_paid_unasked(STRANGER)
    assert blamed(audit_of(world))


def test_a_restored_node_knows_the_wallet_that_its_policy_names(tmp_path):
    world = SeededCompany()
    world.recover("node0", tmp_path, listing(NamedWallet(world.wallet.wallet_id, "vault")))
    assert world.node("node0").judge.profiles.profile_for(NO_WALLET).named_wallets
    assert world.node("node0").judge.profiles.wallets.name_of(world.wallet.wallet_id) == "vault"


def test_a_node_counts_listed_for_from_when_it_added_the_wallet(world):
    for node in world.node_names:
        world.set_policy(
            COMPANY.replace("      sent_up_to: 0.5btc", "      listed_for: 1h\n      sent_up_to: 0.5btc"),
            node,
        )
    world.add("wallet:hot", "")
    assert not world.refills(0, 0)
    world.wait(HOUR_MS)
    assert world.refills(0, 5)


def test_a_name_of_two_wallets_is_refused(world):
    twins = KnownWallets({b"\1" * 32: world.hot, b"\2" * 32: world.hot}, world.roster)
    with pytest.raises(ValueError, match="several wallets"):
        twins.resolve(NamedWallet.read("wallet:hot"))


def test_no_node_takes_a_proposal_of_a_made_up_wallet(world):
    with pytest.raises(UsageError):
        world.propose_payee("ann", "wallet:cold", "")
    proposal, statements = world.made_up("ann", "ben", addresses=(str(NamedWallet(bytes(32))),), name="hot")
    world.push(statements)
    assert world.ends(proposal) == {("not-taken", "not-our-wallet")}
    assert "NOT one of our wallets" in world.seen_by("cara", proposal).addresses[0]

    named, statements = world.made_up(
        "ann", "ben", addresses=(str(NamedWallet(world.wallet.wallet_id, "hot")),)
    )
    world.push(statements)
    assert named not in world.node("node0").policies.payees.dossiers


def test_whoever_consents_to_a_policy_sees_the_name_that_their_device_knows(world):
    world.set_policy(listing("wallet:hot"))
    [view] = world.fetch("ben").changes.views.values()
    heard = world.node("node1").policies.heard
    [change] = heard.heard.values()
    for reading in (view.reading, heard.reading(change)):
        assert [(it.to, it.unverified_name) for it in reading.destinations] == [(str(world.named), None)]

    names = world.fetch("ben").known_wallets.name_of
    old, new = (profile_of_text(it) for it in (COMPANY, listing(NamedWallet(world.wallet.wallet_id, "hot"))))
    [shown] = ChangedDestinations(old, new, wallet_names=names)
    assert (shown.to, shown.unverified_name) == (str(NamedWallet(world.wallet.wallet_id, "vault")), "hot")


def test_a_nodes_note_rebuilds_a_ready_policy_with_its_wallet():
    profile = profile_of_text(listing(NamedWallet(b"\7" * 32, "hot")))
    rebuilt = with_payees(COMPANY, noted_policy(profile).payees, "regtest")
    assert profile_of_text(rebuilt).digest == profile.digest


def test_a_wallet_that_is_listed_with_a_name_is_paid_by_that_name(world):
    world.add("wallet:hot", "hot")
    assert is_signed(world, ask(world, (world.hot.public.address(WalletPath(1, 3)), 50_000, "hot")))


def test_a_removed_wallet_is_not_paid_unasked_by_a_tier_for_anyone():
    world = TwoWallets(COMPANY[: COMPANY.index("\ntests:")].replace("[suppliers, own]", "anyone") + "\n")
    world.disallow("cara", "wallet:hot")
    assert not world.refills(1, 3)
    assert shown(world, "cara", world.hot.public.address(WalletPath(1, 3))).status == "removed"
    world.add("wallet:hot", "")
    assert world.refills(1, 3)
