"""An invoice that was just handed out is payable, or the change came afterwards and a finding names it.

The stories are seeded, and run on the real host and members. `ASSENT_SELLER_SEEDS=1-200` runs more.
"""

import os
import random

import pytest
from msgspec.structs import replace
from worlds.repeats import few
from worlds.seller import LARGE_MSAT, RESERVE_SATS, SMALL_MSAT, Seller

from cluster.errors import ClusterError
from cluster.features.channels.host.log.members import HEARD_MS, Members
from cluster.features.channels.host.receiving import means
from cluster.features.channels.host.status import accounts
from cluster.features.channels.protocol.clients import ability
from lightning.standing import Standing

FIRST, LAST = map(int, os.environ.get("ASSENT_SELLER_SEEDS", "1-6").split("-"))
BOOKS, ROUNDS = 4, 8

NAMED_BY = {
    "member_stops": "start or unlock",
    "backends_fail": "assent chain test --node",
    "peer_leaves": "peer",
    "peer_forces": "channel",
    "peer_forces_unsettled": "channel",
    "we_force": "channel",
}
"""The changes that can stop sales, and words that the finding must then have."""


class Story:
    """Each round has a fault, before or after an invoice is made, and then its repair."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        t, n = (3, 4) if seed % 3 == 0 else (2, 3)
        self.shop = Seller(t, n, books=BOOKS, coin_sats=RESERVE_SATS + 50_000)
        self.open, self.books = [], BOOKS
        self.refusals = 0
        self.add_channel()

    def play(self):
        faults = [*NAMED_BY, *self.random.sample([*NAMED_BY], ROUNDS - len(NAMED_BY))]
        self.random.shuffle(faults)
        for fault in faults:
            if self.books > 1 and self.random.random() < 0.25:
                self.renew()
            if self.books or len(self.open) > 1 or "force" not in fault:
                self.round(fault)

    def round(self, fault):
        msat = self.random.choice((SMALL_MSAT, LARGE_MSAT, LARGE_MSAT))
        earlier = self.offer_without_fault(msat)
        getattr(self, fault)()
        self.shop.run(ms=self.random.choice((HEARD_MS + 100, 20_000)))
        self.check_new_invoices(fault)
        if fault not in ("member_stops", "peer_leaves") and self.open:  # else it cannot even be offered
            is_paid = isinstance(self.shop.buy(earlier, self.open[-1], ms=17_000), bytes)
            assert is_paid or self.is_named(fault, msat), f"an earlier invoice failed silently after {fault}"
        self.repair()
        result = self.shop.buy(self.offer_without_fault(LARGE_MSAT))
        assert isinstance(result, bytes), (
            f"a new invoice was not payable after the repair of {fault}: {result}"
        )

    def offer_without_fault(self, msat):
        invoice = self.shop.offer(msat)
        assert not isinstance(invoice, ClusterError), f"refused without a fault: {invoice}"
        return invoice

    def check_new_invoices(self, fault):
        for msat in (SMALL_MSAT, LARGE_MSAT):
            invoice = self.shop.offer(msat)
            if isinstance(invoice, ClusterError):
                assert self.is_named(fault, msat), f"no finding names {fault}: {self.shop.about_sales(msat)}"
                self.refusals += 1
            else:
                result = self.shop.buy(invoice)
                assert isinstance(result, bytes), f"a new invoice was not payable after {fault}: {result}"
                assert not self.shop.about_sales(msat), f"a false alarm after {fault}"

    def is_named(self, fault, msat):
        """Return True if both an owner's client and the web server name the fault."""
        found = self.shop.about_sales(msat)
        return len(found) == 2 and all(NAMED_BY[fault] in f"{it.text}; {it.do}" for it in found)

    def repair(self):
        shop = self.shop
        for name in (name for name in shop.node_names if shop.seats[name].machine is None):
            shop.restart(name)
        shop.is_peer_up = True
        shop.regain_backends()
        for _ in range(3):  # a close, its child and the claim of its HTLC
            shop.mine(6)
            shop.run(ms=2_000)
        if not self.open:
            self.add_channel()
        shop.run(lambda: shop.status().receivable.most_msat, ms=20_000)

    def add_channel(self):
        self.books -= 1
        self.open.append(self.shop.add_channel())

    def renew(self):
        self.add_channel()
        self.check_new_invoices("we_force")
        if self.random.random() < 0.5:  # or else the old one is still open at the next fault
            old = self.open.pop(0)
            self.shop.channel_id = self.shop.ids[old]
            self.shop.close()
            self.shop.wait(lambda: old.closes)
            self.check_new_invoices("we_force")
            self.shop.mine()

    # The faults.

    def some_members(self):
        names = self.shop.node_names
        return self.random.sample(names, self.random.randint(1, len(names) - 1))

    def member_stops(self):
        for name in self.some_members():
            self.shop.stop(name)

    def backends_fail(self):
        self.shop.lose_backends(*self.some_members())

    def peer_leaves(self):
        self.shop.is_peer_up = False
        self.shop.cut()

    def peer_forces(self):
        self.shop.close_by_peer(self.open.pop(0))

    def peer_forces_unsettled(self):
        if len(self.open) == 1 and self.books > 1:
            self.add_channel()
        self.shop.leave_unsettled(self.open[0])
        self.peer_forces()

    def we_force(self):
        self.shop.channel_id = self.shop.ids[self.open.pop(0)]
        self.shop.close(force=True)


@pytest.mark.parametrize("seed", few(range(FIRST, LAST + 1)))
def test_an_invoice_is_payable_or_a_finding_names_the_change(seed):
    story = Story(seed)
    story.play()
    assert story.refusals


def announce_without(**facts):
    """Return a bug by which invoices and findings overlook a fact that the host goes by when it accepts."""
    return (
        accounts,
        "ability_of",
        lambda channel, known, tip: ability.ability_of(channel, replace(known, **facts), tip),
    )


BUGS = {
    "announces without a view": (*announce_without(no_view=None), "backends_fail"),
    "announces without members": (*announce_without(silence=None), "member_stops"),
    "announces without coins": (*announce_without(lacks_coins=False), "peer_forces_unsettled"),
    "sees without a backend": (Members, "lacking_view", lambda _: None, "backends_fail"),
    "frees the coins too early": (means, "deadlines_of", lambda *_: set(), "peer_forces_unsettled"),
    "never frees the coins": (Standing, "is_past_coins", lambda _: False, "peer_forces_unsettled"),
}


@pytest.mark.parametrize("bug", few([*BUGS], 3))
def test_the_stories_find_a_wrong_function(bug, monkeypatch):
    *patch, fault = BUGS[bug]
    story = Story(1)
    story.some_members = lambda: story.shop.node_names[1:]
    story.random.choice = lambda cases: cases[-1] if LARGE_MSAT in cases else cases[0]
    monkeypatch.setattr(*patch)
    with pytest.raises(AssertionError, match=r"not payable|refused without a fault"):
        story.round(fault)
