# tier: quick
"""A proposal to all nodes is signed only within its limits, and asks for consents only while it can take effect."""

import pytest
from worlds.spends import RESCUE
from worlds.world import World

from cluster.errors import UsageError
from cluster.protocol.machine.payee_sync import PayeeSync
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changed_parts import MAX_PARTS, MAX_ROWS, ChangedPart, PartRow
from cluster.protocol.messages.codec import MessageSigner
from cluster.protocol.messages.payees import MAX_ADDRESSES, Demand, PayeeReply, PayeeReport, PayeeState
from cluster.protocol.records.log import Head
from cluster.protocol.requests.payee_book import MAX_RECENT
from cluster.protocol.requests.payee_drafts import Draft
from cluster.protocol.requests.payee_proposals import Action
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
        identity, self.roster = world.seats["node0"].identity, world.roster
        self.sync = PayeeSync(identity.public)
        signer = MessageSigner(identity, world.roster.cluster_id, bytes(16))
        self.turn = Turn(world.now, bytes(32), Head(), signer, apply=lambda it, _: self.sync.book.apply(it))

    def propose(self, draft):
        return self.sync.propose(draft, self.roster, self.turn)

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


def test_a_device_signs_no_more_proposals_than_its_peers_keep(world):
    proposer, removal = Proposer(world), Draft(Action.REMOVE, (ADDRESS,))
    for _ in range(MAX_RECENT):
        proposer.propose(removal)
    assert proposer.refusal(removal).code == "too-many-proposals"


def test_an_approver_is_asked_until_the_proposal_expires_or_its_proposer_cancels_it(world):
    proposer, ann = Proposer(world), world.seats["ann"].identity.public
    dossier = proposer.propose(payee(ADDRESS))
    receipt = PayeeReport(PayeeState.PENDING, demands=(Demand("treasurer", False, 1),))
    proposer.sync.say(dossier, receipt, proposer.turn)
    expiry_ms = dossier.proposal.expires_at_ms
    assert dossier.awaits(ann, world.roster, expiry_ms - 1)
    assert not dossier.awaits(ann, world.roster, expiry_ms)
    proposer.sync.say(dossier, PayeeReply(False), proposer.turn)
    assert not dossier.awaits(ann, world.roster, expiry_ms - 1)
