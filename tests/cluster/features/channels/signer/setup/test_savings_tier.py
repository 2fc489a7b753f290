# tier: ci
"""Which wallet a new channel wallet's built-in policy pays unasked, and for how much in fees."""

import pytest
from msgspec.structs import replace
from worlds.channel_members import Nodes
from worlds.payees import SOLO, someone
from worlds.policed import PolicedWorld

from cluster.protocol.messages.codec import encode
from cluster.protocol.roster.roster import digest
from cluster.signer.node.owner_commands import WalletMoved
from curve import tagged_hash
from taproot import Coin, Network, OutPoint, Payment, WalletPath, address_to_script, build_psbt


class Seller(Nodes):
    def __init__(self, *names):
        super().__init__()
        for node in self.node_names:
            self.adopt(node, SOLO)
        self.plain = {name: self.make_wallet(index, name) for index, name in enumerate(names, 1)}
        self.settle()

    def charter(self, index=0, name="vault"):
        if name == "channels":
            return super().charter(index, name)
        charter = PolicedWorld.charter(self, index, name)
        return replace(charter, t=1) if name == "single" else charter

    def set_up(self):
        self.channels = self.make_channel_wallet()
        self.settle()
        return self

    def named(self):
        profiles = (self.node(node).policies.profiles for node in self.node_names)
        return {it.id for own in profiles for it in own.profile_for(self.channels.wallet_id).named_wallets}

    def moves(self, name, *amounts, fee_sats=2_000):
        """Return True if the nodes sign, unasked, a payment of these amounts to one address of a wallet."""
        if name in self.plain:
            script = self.plain[name].public.script(WalletPath(1, 0))
        else:
            script = address_to_script(someone(name), Network.REGTEST)
        point = OutPoint(tagged_hash("test/coin", self.entropy()), 0)
        psbt = build_psbt(
            self.channels.public,
            coins=[Coin(point, sum(amounts) + fee_sats + 1_000, WalletPath(0, 0))],
            payments=[Payment(script, sats) for sats in amounts],
            fee_sats=fee_sats,
            change=WalletPath(1, 0),
        )
        view = self.request(self.channels, psbt)
        return self.run(lambda: view.final is not None, ms=4_000)


def test_a_thief_can_move_the_earnings_only_to_the_savings_and_burn_only_the_budget():
    seller = Seller("hot", "savings").set_up()
    assert seller.named() == {seller.plain["savings"].wallet_id}
    assert not seller.moves("hot", 1_000_000)
    assert not seller.moves("stranger", 1_000_000)
    assert not seller.moves("savings", 99_000)
    assert not seller.moves("savings", 1_000_000, 1_000)
    assert not seller.moves("savings", 10**8, fee_sats=20_001)
    moved = [seller.moves("savings", 10**8, fee_sats=15_000) for _ in range(3)]
    assert moved[0] and not moved[-1]


def test_a_thief_cannot_split_the_earnings_by_many_cheap_moves():
    seller = Seller("savings").set_up()
    assert all(seller.moves("savings", 2_000, fee_sats=20) for _ in range(20))
    assert not seller.moves("savings", 2_000, fee_sats=20)


@pytest.mark.parametrize(
    ("names", "chosen"), [((), None), (("main",), "main"), (("main", "hot"), None), (("single",), None)]
)
def test_without_that_name_only_a_sole_wallet_that_needs_two_nodes_is_paid(names, chosen):
    seller = Seller(*names).set_up()
    assert seller.named() == ({seller.plain[chosen].wallet_id} if chosen else set())


def test_a_namesake_that_is_made_after_the_proposal_gains_nothing():
    seller = Seller("main")
    for node in seller.node_names:
        seller.see_chain(node)
    charter = seller.charter(0, "channels")
    seller.propose(charter)
    seller.settle()
    seller.plain["savings"] = seller.make_wallet(2, "savings")
    seller.restart("node0")
    seller.settle()
    keygen = seller.node("node0").keygen
    prompt = keygen.question(seller.node("node0").plan(digest(encode(charter))), seller.now.wall_ms)
    assert "to your wallet main without asking" in str(prompt)
    assert seller.set_up().named() == {seller.plain["main"].wallet_id}
    assert not seller.moves("savings", 1_000_000)
    assert seller.moves("main", 1_000_000)


def retire(seller, name):
    for node in seller.node_names:
        seller.answer(node, WalletMoved(seller.plain[name].wallet_id))
    seller.run(ms=6_000)


def test_moved_savings_are_not_named_and_no_longer_paid():
    seller = Seller("savings", "savings-2")
    retire(seller, "savings")
    assert seller.set_up().named() == {seller.plain["savings-2"].wallet_id}
    assert seller.moves("savings-2", 1_000_000)
    retire(seller, "savings-2")
    assert not seller.moves("savings-2", 1_000_000)
