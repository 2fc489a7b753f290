"""What a node's owner is shown of freezes: their own, what others froze here, and who took theirs."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import asdict, replace

from cluster.admin.facts import grant_facts, is_drill_due
from cluster.admin.replies import (
    Alarm,
    BackupFile,
    ChainShown,
    FrozenEverywhere,
    GrantLeftHere,
    GrantShown,
    Heads,
    Hold,
    NodeWallet,
    PeerShown,
    Quarantined,
    Receipt,
)
from cluster.admin.wallet_facts import wallet_facts
from cluster.judge.grants import Kept
from cluster.judge.judgement import Judge
from cluster.judge.policy_judge import PolicyJudge
from cluster.machine.step import Now
from cluster.messages.kinds import NO_ID
from cluster.node.freezes import Issued
from cluster.node.node import Node
from cluster.node.plans import Plan
from cluster.peers.heads import ROLLBACK, UNPROVEN
from cluster.peers.heartbeats import PEER_HIDDEN, Peer
from cluster.requests.subject import Subject
from cluster.wallets.backup import backup_of, write_backup
from policy.profile.spend_words import Earlier
from taproot import script_to_address

__all__ = ["chain_shown", "grants_facts", "heads_facts", "replaced_here", "wallet_of_node"]


def wallet_of_node(node: Node, judge: Judge, plan: Plan, now: Now) -> NodeWallet:
    """A wallet, why it is frozen here, who else froze it and until when, and which nodes took this one's freeze."""
    wallet_id, policy_ms, name_of = plan.charter.wallet_id, judge.budget_time(now), node.roster.name_of
    issued, drilled_ms = node.freezes.issued.get(wallet_id), node.drills.passed_ms.get(wallet_id)
    held = [(hold.issuer, hold.left_ms(policy_ms)) for hold in judge.holds.of(wallet_id)]
    return NodeWallet(
        **asdict(wallet_facts(node.keygen.wallets[wallet_id], plan.stage)),
        rescue=rescue_places(judge, wallet_id),
        frozen=judge.frozen(wallet_id),
        frozen_by_owner=bool(judge.holds.own(wallet_id)),
        frozen_by=tuple(Hold(name_of(who), left_ms) for who, left_ms in held if left_ms),
        frozen_everywhere=None if issued is None else _everywhere(node, issued),
        drill_passed_ms=drilled_ms,
        drill_due=is_drill_due(drilled_ms, now.wall_ms),
    )


def _everywhere(node: Node, issued: Issued) -> FrozenEverywhere:
    name_of = node.roster.name_of
    taken = {name_of(one): Receipt(got.code, got.left_ms) for one, got in issued.receipts.items()}
    return FrozenEverywhere(issued.wanted_ms, taken, tuple(map(name_of, node.freezes.missing(issued))))


def replaced_here(judge: Judge, subject: Subject) -> tuple[Earlier, ...]:
    """What this node signed before that uses coins of this spend; only one of them can be mined."""
    if not isinstance(judge, PolicyJudge):
        return ()
    coins = (coin.outpoint for coin in subject.spend.inputs)
    found = judge.book_of(subject.wallet.wallet_id).conflicting(coins)
    return tuple(Earlier(b.leaving_sats, b.fee_sats) for b in found if b.spend_id != subject.spend_id)


def rescue_places(judge: Judge, wallet_id: bytes) -> tuple[str, ...]:
    """Where the policy in force lets a rescue of a wallet go: addresses, or `script:HEX` where there is none."""
    profile = judge.profiles.profile_for(wallet_id)
    if profile is None:
        return ()
    return tuple(
        script_to_address(script, profile.network) or f"script:{script.hex()}"
        for script in sorted(profile.rescue_scripts)
    )


def grants_facts(node: Node, judge: Judge, now: Now) -> list[GrantShown]:
    """Every grant that was not ended, in the order in which they were made."""
    return [_left_facts(kept, node, judge, now) for kept in judge.grants.all]


def _left_facts(kept: Kept, node: Node, judge: Judge, now: Now) -> GrantShown:
    wallet = node.keygen.wallets[kept.wallet_id]
    left, here = judge.left_of(kept.grant, wallet), None
    if left is not None:
        here = GrantLeftHere(left.share.sum_sats, left.share.payments, left.sum_sats, left.payments)
    return grant_facts(kept.grant, wallet.charter.name, node.roster.network, now.wall_ms, here)


def heads_facts(node: Node, now: Now) -> Heads:
    """How this node's own chain stands, its peers as they say themselves, and every alarm."""
    heads = node.heads
    return Heads(
        lineage=heads.lineage,
        settled=heads.settled,
        waits_for=0 if heads.settled else max(0, heads.missing()),
        waits_of=() if heads.settled else tuple(map(node.roster.name_of, heads.silent())),
        anchor=heads.anchor_fault or "intact at this start",
        quarantine=_quarantine(node),
        peers=tuple(_peer(node, identity, peer, now) for identity, peer in node.beats.peers.items()),
        alarms=tuple(_alarms(node, now)),
    )


def chain_shown(node: Node) -> ChainShown | None:
    """What this node's own source says of the chain; None where it has none, or it has not spoken yet."""
    news = node.chain.news
    return (
        None if news is None else ChainShown(news.where, news.height, news.tip_ms // 1000, node.chain.fault)
    )


def _quarantine(node: Node) -> Quarantined | None:
    kept = node.heads.quarantine
    if kept is None:
        return None
    seen_by = "the anchor" if kept.by == NO_ID else node.roster.name_of(kept.by)
    return Quarantined(kept.at_ms, kept.height, kept.seen_height, kept.seen_lineage, seen_by)


def _peer(node: Node, identity: bytes, peer: Peer, now: Now) -> PeerShown:
    beat, doubt = peer.beat, "" if peer.doubt is None else peer.doubt.code
    heard_s = None if peer.fresh_ms is None else (now.monotonic_ms - peer.fresh_ms) // 1000
    shown = PeerShown(node.roster.name_of(identity), heard_s, peer.hidden, doubt)
    if beat is None:
        return shown
    names = {wallet.wallet_id: wallet.charter.name for wallet in node.keygen.wallets.values()}
    known = [(names[one.wallet_id], one) for one in beat.wallets if one.wallet_id in names]
    return replace(
        shown,
        records=beat.chain_height,
        record_head=beat.chain_head.hex(),
        lineage=beat.lineage,
        clock_off_ms=beat.clock_ms - now.wall_ms,
        policies={name: one.policy_digest.hex() for name, one in known},
        frozen=tuple(name for name, one in known if one.frozen),
    )


def _alarms(node: Node, now: Now) -> Iterator[Alarm]:
    heads, name_of, look = node.heads, node.roster.name_of, "assent quarantine show"
    if heads.quarantine is not None:
        yield Alarm(ROLLBACK, name_of(node.me), look)
    elif not heads.settled:
        yield Alarm(UNPROVEN, name_of(node.me), look)
    for identity, peer in node.beats.peers.items():
        if peer.doubt is not None:
            yield Alarm(peer.doubt.code, name_of(identity), look)
        if peer.hidden:
            yield Alarm(PEER_HIDDEN, name_of(identity), "ask its owner if it runs")
    for code in node.chain.alarms(now.wall_ms):
        yield Alarm(code, name_of(node.me), "assent chain test, and assent history")


def backup_file_of(node: Node, judge: Judge, roster_exact: bytes, plan: Plan) -> BackupFile:
    """The backup of a wallet whose key exists."""
    wallets = node.keygen.wallets
    wallet = wallets[plan.charter.wallet_id]
    backup = backup_of(roster_exact, wallet, plan.exact, plan.acks, wallets.values())
    file = write_backup(backup, plan.made_ms, judge.swaps.terms_of(wallet.wallet_id))
    return BackupFile(plan.charter.name, plan.stage, file.decode())
