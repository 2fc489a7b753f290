# tier: quick
"""A proposal to all nodes is signed only within its limits, and asks for consents only while it can take effect."""

from dataclasses import replace

import pytest
from worlds.spends import RESCUE
from worlds.world import World

from cluster.errors import UsageError
from cluster.protocol.board.board import Board
from cluster.protocol.board.payee_book import PayeeBook
from cluster.protocol.board.payee_drafts import Draft, propose
from cluster.protocol.board.table import RULES
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.payees import (
    MAX_ADDRESSES,
    MAX_PARTS,
    MAX_ROWS,
    ChangedPart,
    Demand,
    PartRow,
    PayeeReport,
    PayeeState,
)
from cluster.protocol.messages.codec import MessageSigner
from cluster.protocol.records.log import Head
from cluster.protocol.requests.changes.payee_proposals import Action
from taproot import Network, payee_text

ADDRESS = payee_text(RESCUE, Network.REGTEST)
DESCRIPTOR = (
    "tr(tpubD6NzVbkrYhZ4YKU2yDZYt7rMjyVA9yE6WeQ44iKLfQenqCciAu8DopGqBUh3jEn"
    "Mu773CZN98KtvhMZ96KxXqRxtzqZXAoh6cRL4VRZLFdq/0/*)#htxz90zf"
)


@pytest.fixture(scope="module")
def world():
    return World(people={"ann": ("treasurer",)})


class Proposer:
    """The proposals of node0, during one turn."""

    def __init__(self, world):
        identity = world.seats["node0"].identity
        self.book = PayeeBook(Board(identity.public, lambda: world.roster))
        signer = MessageSigner(identity, world.roster.cluster_id, bytes(16))
        self.turn = Turn(
            world.now, bytes(32), Head(), signer, apply=lambda entry, _: self.book.board.apply(entry)
        )

    def propose(self, draft):
        return propose(draft, self.book, self.turn)

    def refusal(self, draft):
        """Return the error for a draft, and assert that nothing was stored."""
        head = self.turn.head
        with pytest.raises(UsageError) as refused:
            self.propose(draft)
        assert self.turn.head == head
        return refused.value


def payee(*addresses):
    return Draft(Action.ADD, addresses)


def amounts(tiers=1, rows=1, old="1000"):
    """Return a draft that raises one amount in each tier, and leaves the tier's other rows as they are."""
    others = (PartRow(f"other{i:03}", "x") for i in range(rows - 1))
    changed = (*others, PartRow("when.sent_up_to", old, "2000"))
    return Draft(Action.AMOUNTS, parts=tuple(ChangedPart(f"tier{i}", changed) for i in range(tiers)))


@pytest.mark.parametrize(
    ("valid", "invalid", "code", "reason"),
    [
        (payee(ADDRESS), payee(), "invalid-payee", "give 1 to 8"),
        (
            payee(*[ADDRESS] * MAX_ADDRESSES),
            payee(*[ADDRESS] * (MAX_ADDRESSES + 1)),
            "invalid-payee",
            "give 1 to 8",
        ),
        (payee(DESCRIPTOR), payee(DESCRIPTOR.ljust(1_001, "0")), "invalid-payee", "1,000 characters"),
        (payee(DESCRIPTOR), payee(DESCRIPTOR, ADDRESS), "invalid-payee", "by itself"),
        (amounts(MAX_PARTS), amounts(MAX_PARTS + 1), "invalid-amount", "at most 8 tiers"),
        (amounts(2, MAX_ROWS // 2), amounts(2, MAX_ROWS // 2 + 1), "invalid-amount", "128 values"),
        (amounts(), amounts(old="1_000"), "invalid-amount", "above zero"),
        (amounts(), amounts(old="+1000"), "invalid-amount", "above zero"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_draft_beyond_a_limit_is_not_signed(world, valid, invalid, code, reason):
    assert Proposer(world).propose(valid).kind is valid.kind
    error = Proposer(world).refusal(invalid)
    assert error.code == code
    assert reason in str(error)


def test_a_device_signs_no_more_removals_than_its_peers_keep_and_can_still_propose(world, monkeypatch):
    monkeypatch.setitem(RULES, StatementKind.REMOVAL, replace(RULES[StatementKind.REMOVAL], quota=3))
    proposer, removal = Proposer(world), Draft(Action.REMOVE, (ADDRESS,))
    for _ in range(3):
        proposer.propose(removal)
    assert proposer.refusal(removal).code == "too-many-proposals"
    assert len(proposer.propose(payee(ADDRESS)).after) == 3


def test_an_approver_is_asked_until_the_proposal_expires_or_its_proposer_cancels_it(world):
    proposer, ann = Proposer(world), world.seats["ann"].identity.public
    dossier = proposer.propose(payee(ADDRESS))
    receipt = PayeeReport(PayeeState.PENDING, demands=(Demand("treasurer", False, 1),))
    dossier.reports[dossier.proposer] = receipt
    expiry_ms = dossier.expires_at_ms
    assert dossier.awaits(ann, world.roster, expiry_ms - 1)
    assert not dossier.awaits(ann, world.roster, expiry_ms)
    proposer.book.reply(dossier, False, proposer.turn)
    assert not dossier.awaits(ann, world.roster, expiry_ms - 1)
