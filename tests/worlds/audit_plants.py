"""Violations of each rule that one node of `AuditedCompany` commits, and that need no transcript to be found."""

from __future__ import annotations

from unittest.mock import patch

from msgspec.structs import replace
from worlds.audited_company import BTC, SUPPLIER, AuditedCompany
from worlds.members import DAY_MS

from cluster.protocol.machine.turn import Turn
from cluster.protocol.records.journal import ApproverReplyRecord, ClosedRecord, SignedRecord
from cluster.protocol.records.log import NO_WALLET
from cluster.signer.judge.policy_judge import PolicyJudge

CULPRIT = "node2"
QUORUM = ("node0", "node1", CULPRIT)


def storing(world: AuditedCompany, kind: type, change=lambda body: None, seat: str = CULPRIT):
    """Make a machine store what `change` makes of each record of a kind, or nothing if that is None."""
    honest = Turn.store

    def store(turn: Turn, body, wallet_id: bytes = NO_WALLET) -> None:
        if turn._message_signer.public != world.key(seat) or not isinstance(body, kind):
            honest(turn, body, wallet_id)
        elif (changed := change(body)) is None:
            turn._apply(body, wallet_id)
        else:
            honest(turn, changed, wallet_id)

    return patch.object(Turn, "store", store)


def never_closes(world: AuditedCompany, seat: str = CULPRIT) -> None:
    with storing(world, ClosedRecord, seat=seat):
        assert not world.pay(*QUORUM, by=())
        world.wait(8 * DAY_MS)
        world.wait(120_000)
    assert world.pay(*QUORUM)


def keeps_no_signature(world: AuditedCompany) -> None:
    with storing(world, SignedRecord):
        assert world.pay(*QUORUM)


def records_one_nonce_twice(world: AuditedCompany) -> None:
    first = {}
    with storing(
        world, SignedRecord, lambda body: replace(body, pubnonces=first.setdefault("", body.pubnonces))
    ):
        assert world.pay(*QUORUM) and world.pay(*QUORUM)


def counts_nothing(world: AuditedCompany) -> None:
    """Each node may sign 2.5 BTC a week for suppliers. The culprit signs 3, and no other more than 2."""
    honest = PolicyJudge.book
    with patch.object(
        PolicyJudge, "book", lambda it, *args: it._me == world.key(CULPRIT) or honest(it, *args)
    ):
        for others in (("node0", "node1"), ("node3", "new4"), ("node0", "node1")):
            assert world.pay(CULPRIT, *others, to=SUPPLIER, sats=BTC, by=())


def signs_from_an_old_copy(world: AuditedCompany) -> None:
    """It drops its newest records, skips the check by its peers, and signs with two that have not seen them."""
    height = len(world.seats[CULPRIT].disk)
    for name in ("node3", "new4"):
        world.stop(name)
    assert not world.pay(by=("ann",))
    world.settle(36_000)
    for name in ("node0", "node1"):
        world.stop(name)
    world.seats[CULPRIT].disk = world.seats[CULPRIT].disk[:height]
    with patch.object(world, "vouched", True):
        for name in ("relay", CULPRIT, "node3", "new4"):
            world.restart(name)
    world.settle(11_000)
    assert world.pay(CULPRIT, "node3", "new4")
    world.stop(CULPRIT)
    for name in ("node0", "node1", CULPRIT):
        world.restart(name)


def signs_without_treasurers(world: AuditedCompany) -> None:
    """Its log shows no treasurer's approval, and it does not claim one."""
    with (
        storing(world, ApproverReplyRecord),
        storing(world, SignedRecord, lambda body: replace(body, asked=False)),
    ):
        assert world.pay(*QUORUM)


PLANTS = {
    "N1": never_closes,
    "N2": keeps_no_signature,
    "N3": records_one_nonce_twice,
    "N4": counts_nothing,
    "N5": signs_from_an_old_copy,
    "N6": signs_without_treasurers,
}
