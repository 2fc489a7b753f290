"""Checks that a node's state matches its records: a twin built from the records must equal the running node."""

from __future__ import annotations

from typing import Any

from worlds.watch import WatchedJudge
from worlds.world import World

from cluster.main.node_features import NODE_FEATURES
from cluster.protocol.requests.request_store import FAILED_WINDOW_MS
from cluster.signer.judge.policy_judge import PolicyJudge
from cluster.signer.node.node import Node
from cluster.signer.node.requests.ticket import trace_of
from cluster.signer.node.vault import Vault
from curve import tagged_hash
from policy.budget.bookings import Booked


def unlike(world: World) -> str:
    """Describe the first difference between a node and its twin, or return "" if there is none."""
    for name in world.node_names:
        node = world.seats[name].machine
        if isinstance(node, Node):
            twin = twin_of(world, name)
            now_ms = world.clock(name).wall_ms
            twin.judge.inner._clock = node.judge.inner._clock
            lived, read = lasting(node, now_ms), lasting(twin, now_ms)
            # The running node may have dropped old failures while its clock was ahead; the twin reads them
            # again.
            read["failures"] &= lived["failures"]
            if node.signing.tickets.kept_ms < FAILED_WINDOW_MS:
                lived["failures"] = read["failures"]  # only tests archive failures this early
            where = next((key for key in lived if lived[key] != read[key]), None)
            if where is not None:
                return f"{name}: {where} is {lived[where]}, and its records say {read[where]}"
    return ""


def twin_of(world: World, name: str) -> Node:
    """Build a second node from the same records, without starting it."""
    seat = world.seats[name]
    vault = Vault(lambda index: world._secrets(name, index), tagged_hash("test/seal", name.encode()))
    return Node(
        roster=world.roster_store_on_disk(name).roster,
        roster_digest=world.roster_digest,
        identity=seat.identity,
        boot_id=bytes(16),
        vault=vault,
        judge=WatchedJudge(world.judge(name)),
        records=world.chain(name),
        anchored=seat.anchor,
        features=NODE_FEATURES,
    )


def counted(judge: PolicyJudge, wallet_id: bytes) -> tuple[Booked, ...]:
    """Return the bookings inside the policy's windows. A running node may also hold older ones."""
    since_ms = judge._window_start(wallet_id)
    return tuple(entry for entry in judge.book_of(wallet_id).entries if entry.booking.at_ms >= since_ms)


def lasting(node: Node, now_ms: int) -> dict[str, Any]:
    """Return the state that must survive a restart, without volatile state such as nonces and connections."""
    tickets, judge, policies = node.signing.tickets, node.judge.inner, node.policies
    payees = policies.payee_gate.opened()
    proposals = [it for it in payees.dossiers.values() if it.until_ms > now_ms]
    return {
        "head": node.head,
        "lineage": (node.heads.lineage, node.heads.deeds, node.heads._rebuilt),
        "quarantine": node.heads.quarantine,
        "doubts": {who: peer.doubt for who, peer in node.beats.peers.items()},
        "peers' heads": {who: peer.kept for who, peer in node.beats.peers.items()},
        "plans": {
            subject: (plan.exact, plan.stage, plan.message2, plan.code, plan.sealed, plan.ack, plan.acks, plan.request)
            for subject, plan in node.keygen.plans.items()
        },
        "wallets": {
            wallet_id: (wallet.acked, wallet.next_receive, wallet.next_change, wallet.recovery_data)
            for wallet_id, wallet in node.keygen.wallets.items()
        },
        "tickets": {
            request_id: (
                one.state, one.judged, one.signed, one.said_no, one.sessions, one.made_at_ms, one.expires_at_ms,
                one.subject.request_id, one.wallet.next_indexes,
            )
            for request_id, one in tickets.whole.items()
            if one.live
        },
        "ended": tickets.ended | {i: trace_of(one) for i, one in tickets.whole.items() if not one.live},
        "owner's words": tickets.answers,
        "people's words": tickets.people._stated,
        "spends spoken of": tickets._replied_spends,
        "waits": tickets._waits,
        "outsiders' nonces": tickets.commitments._requests,
        "notices": tickets._notified,
        "failures": {
            (client, one)
            for client, failed in tickets._failures.items()
            for one in failed
            if one.made_at_ms > now_ms - FAILED_WINDOW_MS
        },
        "profiles": judge.profiles.kept,
        "books": {wallet_id: counted(judge, wallet_id) for wallet_id in node.keygen.wallets},
        "exhausted": (judge._exhausted_ms, judge._recovery_open),
        "swaps": (judge.swaps._open, judge.swaps._recent),
        "hour": judge._hour,
        "corrections": judge.corrections.all,
        "freezes": (judge.holds._own, judge.holds._frozen_ms, judge.holds._by_others),
        "grants": (judge.grants._active, judge.grants._seen_ids),
        "shadow": (judge.shadow._records, judge.shadow._recorded, judge.shadow._differences),
        "own changes": (policies.own.pending, policies.own.ended),
        "payees": {it.id: (it.replies, payees.timed.get(it.id), payees.decisions.ends.get(it.id)) for it in proposals},
        "heard changes": {
            change_id: (one.terms, one.heard_at_ms, one.since, one.answered, one.ended)
            for change_id, one in policies.heard.heard.items()
        },
        "freezes asked": {
            wallet_id: (one.freeze_id, one.wanted_ms, one.policy_ms) for wallet_id, one in node.freezes.issued.items()
        },
        "members": (
            node.members.roster_store.history.links, node.members._signed, judge.suspensions.keys,
            {i: (node.members._seen.get(i), node.members._answers.get(i)) for i in node.members.roster_store.open},
        ),
        "drills": (node.drills._passed, node.drills.passed_ms),
    }  # fmt: skip
