"""Who must approve a payment, by the verdicts of the nodes' own judges under the policies and budgets in their logs."""

from __future__ import annotations

import shutil
from collections.abc import Iterable, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from itertools import combinations
from pathlib import Path
from tempfile import TemporaryDirectory

from losses.owners import DAY_S, HOUR_S, Owners
from losses.routines import NEW_ADDRESS
from worlds.started import RESCUE

from cluster.features.airgap.device.judge import OfflineJudge
from cluster.io.settings.files import profile_of_texts
from cluster.io.storage.archive import Archive
from cluster.io.storage.datadir import DataDir
from cluster.main import loading_node
from cluster.process.party import opened, unseal_seed
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.kinds import Request
from cluster.protocol.requests.subject import describe
from cluster.signer.judge.judgement import Judgement, OwnerReply, PeerReplies, PersonReply, Replies, WaitStart
from cluster.signer.node.node import Node
from policy.budget.elapsed import Moment
from policy.quorum import Seat
from taproot import Coin, Network, OutPoint, Payment, WalletPath, build_psbt

FEE_SATS = 500
PAYMENTS = {
    "small": (NEW_ADDRESS, 50_000),
    "middling": (NEW_ADDRESS, 2_000_000),
    "above the chosen amount": (NEW_ADDRESS, 7_000_000),
    "large": (NEW_ADDRESS, 30 * 10**8),
    "rescue": (RESCUE, 30 * 10**8),
}
WAITS_S = {"at once": 0, "just before 3 days": 3 * DAY_S - HOUR_S, "after 3 days": 3 * DAY_S}

Names = frozenset[str]
Table = dict[tuple[str, str], set[Names]]
"""For each payment and wait, the smallest sets of owners and treasurers whose approvals get it signed."""


def who_must_approve(owners: Owners) -> Table:
    """Ask the judge of every device with a share, running or not, about every payment, wait and set of approvals."""
    with ExitStack() as stack:
        nodes = [stack.enter_context(_replayed(owners, name)) for name in owners.holders]
        for (
            node
        ) in nodes:  # the supposed waits began in the past, and no correction of the clock interrupts them
            node.judge.corrections.all.clear()
        by_name = {node.roster.name_of(node.me): node for node in nodes}
        return {
            (payment, wait): _smallest(_sufficient(by_name, owners, payment, wait_s))
            for payment in PAYMENTS
            for wait, wait_s in WAITS_S.items()
        }


def fewer(before: Table, after: Table) -> dict[tuple[str, str], list[Names]]:
    """Return the sets of approvals that are enough now, and were not before."""
    new = {key: [now for now in after[key] if not any(old <= now for old in before[key])] for key in before}
    return {key: sets for key, sets in new.items() if sets}


def _sufficient(nodes: Mapping[str, Node], owners: Owners, payment: str, wait_s: int) -> Iterator[Names]:
    for treasurers in _subsets(owners.treasurers):
        verdicts = {
            (name, approves): _verdict(node, owners.now(), payment, wait_s, approves, treasurers)
            for name, node in nodes.items()
            for approves in (False, True)
        }
        for quorum in combinations(nodes, owners.set_up.threshold):
            for asked in _subsets(quorum):
                judged = {name: verdicts[name, name in asked] for name in quorum}
                seats = tuple(Seat(name, verdict.policy_digest) for name, verdict in judged.items())
                if all(verdict.approves and not verdict.lacks(seats) for verdict in judged.values()):
                    yield asked | treasurers


def _verdict(node: Node, now: Now, payment: str, wait_s: int, approves: bool, people: Names) -> Judgement:
    [wallet] = node.keygen.wallets.values()
    address, sats = PAYMENTS[payment]
    change_sats = 0 if payment == "rescue" else 10**8
    psbt = build_psbt(
        wallet.public,
        coins=[Coin(OutPoint(b"c" * 32, 0), sats + FEE_SATS + change_sats, WalletPath(0, 0))],
        payments=[Payment.to_address(address, sats, Network.REGTEST)],
        fee_sats=FEE_SATS,
        change=WalletPath(1, 0) if change_sats else None,
    )
    client = next(c for c in node.roster.clients if c.identity not in node.judge.suspensions.keys)
    subject = describe(wallet, Request(psbt=psbt, note="", client_nonce=bytes(32)), client.identity)
    at_ms, wait_ms = node.judge.budget_time(now), wait_s * 1000
    replies = Replies(
        owner=OwnerReply(True, at_ms, matched=True) if approves else None,
        people=tuple(PersonReply(p.identity, True, at_ms) for p in node.roster.people if p.name in people),
        wait=WaitStart(Moment(at_ms - wait_ms, False), now.wall_ms - wait_ms),
        peers=PeerReplies(are_known=True),
    )
    return node.judge.judge(subject, replies, now)


def _subsets(names: Iterable[str]) -> Iterator[Names]:
    names = tuple(names)
    return (frozenset(some) for size in range(len(names) + 1) for some in combinations(names, size))


def _smallest(sets: Iterable[Names]) -> set[Names]:
    sets = set(sets)
    return {names for names in sets if not any(other < names for other in sets)}


@contextmanager
def _replayed(owners: Owners, name: str) -> Iterator[Node]:
    """Load a node as its device does, from a copy of its records, so that the questions change nothing."""
    if owners.is_in_hand(name):
        with owners.handset.unlocked_copy() as node:
            yield node
        return
    source = owners.datadir(name)
    with TemporaryDirectory() as folder:
        copy = DataDir(Path(folder), source.network)
        shutil.copytree(source.path, copy.path, ignore=shutil.ignore_patterns("*.sock", "*.tmp", "backup"))
        with opened(copy, "node") as party, closing(Archive(party.store)) as archive:
            roster, me = party.need_roster(), party.part.identity
            if name in owners.air_gapped:
                judge = OfflineJudge(roster, me, profile_of_texts, archive)
            elif party.config.always_ask:
                judge = loading_node.always_asking_judge(roster, me, archive)
            else:
                judge = loading_node.policy_judge(roster, me, archive)
            keys = party.keys(unseal_seed(copy, owners.owner(name).passphrase.encode()))
            yield loading_node.node_of(party, keys, judge, (), None, archive)
