"""Summarize a node's wallets, freezes, grants (pre-approvals), peers and alarms for the node's owner."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import asdict, replace

from cluster.admin.control.member_replies import SPLIT_ADVICE
from cluster.admin.control.replies import BackupFile, GrantLeftHere, GrantShown
from cluster.admin.control.status_replies import (
    Alarm,
    ChainShown,
    FrozenEverywhere,
    Heads,
    Hold,
    NodeWallet,
    PeerShown,
    Quarantined,
    Receipt,
    RestoredHold,
)
from cluster.admin.control.verbs import controlled
from cluster.admin.dates import local_date
from cluster.admin.facts import grant_facts, is_drill_due
from cluster.admin.wallet_facts import wallet_facts
from cluster.errors import StateError
from cluster.protocol.board.moves import is_moved
from cluster.protocol.machine.parts import RESTART_NEEDED
from cluster.protocol.machine.step import Now
from cluster.protocol.members.copies import with_history
from cluster.protocol.members.history import History
from cluster.protocol.messages.changes.holds import HoldKind
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.messages.states import UNPROVEN
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.records.signer.holds import HoldRestored
from cluster.protocol.requests.subject import Subject
from cluster.protocol.wallets.backup import backup_of, write_backup
from cluster.protocol.wallets.backup_channels import NO_RULES, Rules
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.signer.judge.grants import ActiveGrant
from cluster.signer.judge.judgement import Judge
from cluster.signer.judge.policy_judge import PolicyJudge
from cluster.signer.judge.restored import POLICY_OUTDATED
from cluster.signer.node.freezes.freezes import Issued
from cluster.signer.node.node import MISSING_ADVICE, Node
from cluster.signer.node.recovery.kept_policies import sealed_policies
from cluster.signer.node.wallets.wallet_proposals import WalletProposal
from cluster.signer.peers.heads import ROLLBACK
from cluster.signer.peers.heartbeats import PEER_HIDDEN, Peer
from cluster.signer.peers.lives import ROLLED_BACK
from policy.profile.spend_words import Earlier
from taproot import script_to_address

__all__ = [
    "chain_shown",
    "grants_facts",
    "heads_facts",
    "replaced_here",
    "wallet_of_node",
]

_SHOWN_MS = 7 * 86_400_000
"""How long a decision that was applied again is shown. A policy that the node lacks is shown until one is set."""


def wallet_of_node(node: Node, judge: Judge, plan: WalletProposal, now: Now) -> NodeWallet:
    """Summarize a wallet, with its freezes, its emergency sweep addresses and its last drill (test signature)."""
    wallet_id, policy_ms, name_of = plan.charter.wallet_id, judge.budget_time(now), node.roster.name_of
    issued, drilled_ms = node.freezes.issued_for(wallet_id), node.drills.passed_ms.get(wallet_id)
    holds = [(hold.issuer, hold.left_ms(policy_ms)) for hold in judge.holds.of(wallet_id)]
    wallet = node.keygen.wallets[wallet_id]
    return NodeWallet(
        **asdict(wallet_facts(wallet, plan.stage, is_moved=is_moved(node.board, wallet))),
        declared_used=plan.declared_used,
        rescue=_rescue_addresses(judge, wallet_id),
        frozen=judge.frozen(wallet_id),
        frozen_by_owner=bool(judge.holds.own(wallet_id)),
        frozen_by_rule=judge.holds.is_by_rule(wallet_id),
        frozen_by=tuple(Hold(name_of(who), left_ms) for who, left_ms in holds if left_ms),
        frozen_everywhere=None if issued is None else _everywhere(node, issued, wallet_id, policy_ms),
        drill_passed_ms=drilled_ms,
        drill_due=is_drill_due(drilled_ms, now.wall_ms),
        is_resharing=_is_resharing(node.members.roster_store.history, wallet_id),
    )


def _is_resharing(history: History, wallet_id: bytes) -> bool:
    targets = (target for target in history.current.targets.values() if target.origin.wallet_id == wallet_id)
    chains = ((history.shares[target.key_id], target) for target in targets)
    return any(chain.current is not chain.final or not chain.has_reached(target) for chain, target in chains)


def _everywhere(node: Node, issued: Issued, wallet_id: bytes, policy_ms: int) -> FrozenEverywhere:
    name_of, charter = node.roster.name_of, node.keygen.wallets[wallet_id].charter
    members = {member.identity for member in charter.members}
    receipts = {
        peer: receipt.about(wallet_id) for peer, receipt in issued.receipts.items() if peer in members
    }
    taken = {name_of(peer): Receipt(receipt.code, receipt.left_ms) for peer, receipt in receipts.items()}
    missing = (
        [] if issued.is_over(policy_ms) else [key for key in node.freezes.missing(issued) if key in members]
    )
    return FrozenEverywhere(
        issued.wanted_ms, taken, tuple(map(name_of, missing)), policy_ms - issued.policy_ms
    )


def replaced_here(judge: Judge, subject: Subject) -> tuple[Earlier, ...]:
    """Return the spends that the request `subject` would replace: this node signed them, and they share an input."""
    if not isinstance(judge, PolicyJudge):
        return ()
    coins = (coin.outpoint for coin in subject.spend.inputs)
    conflicts = judge.book_of(subject.wallet.wallet_id).conflicting(coins)
    return tuple(
        Earlier(booking.leaving_sats, booking.fee_sats)
        for booking in conflicts
        if booking.spend_id != subject.spend_id
    )


def _rescue_addresses(judge: Judge, wallet_id: bytes) -> tuple[str, ...]:
    """Return the addresses that the policy allows for an emergency sweep. A script with no address is `script:HEX`."""
    profile = judge.profiles.profile_for(wallet_id)
    if profile is None:
        return ()
    return tuple(
        script_to_address(script, profile.network) or f"script:{script.hex()}"
        for script in sorted(profile.rescue_scripts)
    )


def grants_facts(node: Node, judge: Judge, now: Now) -> list[GrantShown]:
    """Return the grants (pre-approvals of payments) that have not been revoked, oldest first."""
    # A node with a new seed phrase has its grants before it has their wallets.
    held = (stored for stored in judge.grants.all if stored.wallet_id in node.keygen.wallets)
    return [_grant_with_remainder(stored, node, judge, now) for stored in held]


def _grant_with_remainder(stored: ActiveGrant, node: Node, judge: Judge, now: Now) -> GrantShown:
    wallet = node.keygen.wallets[stored.wallet_id]
    left, here = judge.left_of(stored.grant, wallet), None
    if left is not None:
        here = GrantLeftHere(left.share.sum_sats, left.share.payments, left.sum_sats, left.payments)
    return grant_facts(stored.grant, wallet.charter.name, node.roster.network, now.wall_ms, here)


def heads_facts(node: Node, now: Now) -> Heads:
    """Report whether this node or a peer seems restored from an old copy of its data, and list all alarms."""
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
        restored=tuple(restored_holds(node, now)),
        holds_trouble=node.holds.trouble,
    )


def chain_shown(node: Node) -> ChainShown | None:
    """Return the chain tip that the node's own backend reports, or None if it has no backend or no report yet."""
    news = node.chain.news
    return (
        None if news is None else ChainShown(news.where, news.height, news.tip_ms // 1000, node.chain.fault)
    )


def _quarantine(node: Node) -> Quarantined | None:
    record = node.heads.quarantine
    if record is None:
        return None
    seen_by = "the guard file" if record.by == NO_ID else node.roster.name_of(record.by)
    return Quarantined(record.at_ms, record.height, record.seen_height, record.seen_lineage, seen_by)


def _peer(node: Node, identity: bytes, peer: Peer, now: Now) -> PeerShown:
    beat, doubt = peer.beat, "" if peer.doubt is None else peer.doubt.code
    heard_s = None if peer.fresh_ms is None else (now.monotonic_ms - peer.fresh_ms) // 1000
    was_restored = doubt == ROLLED_BACK or any(statement.lineage for statement in peer.lives.statements)
    was_restored &= identity not in node.members.roster_store.history.removed  # a successor may have its name
    shown = PeerShown(node.roster.name_of(identity), heard_s, peer.hidden, doubt, was_restored=was_restored)
    if beat is None:
        return shown
    names = {wallet.wallet_id: wallet.charter.name for wallet in node.keygen.wallets.values()}
    known = [(names[entry.wallet_id], entry) for entry in beat.wallets if entry.wallet_id in names]
    return replace(
        shown,
        records=beat.chain_height,
        record_head=beat.chain_head.hex(),
        lineage=beat.lineage,
        clock_off_ms=beat.clock_ms - now.wall_ms,
        policies={name: entry.policy_digest.hex() for name, entry in known},
        frozen=tuple(name for name, entry in known if entry.frozen),
    )


def _alarms(node: Node, now: Now) -> Iterator[Alarm]:
    heads, name_of = node.heads, node.roster.name_of
    if heads.quarantine is not None:
        yield Alarm.of(ROLLBACK, name_of(node.me))
    elif not heads.settled:
        yield Alarm.of(UNPROVEN, name_of(node.me))
    for identity, peer in node.beats.peers.items():
        if peer.doubt is not None:
            yield Alarm.of(peer.doubt.code, name_of(identity))
        if peer.hidden:
            yield Alarm.of(PEER_HIDDEN, name_of(identity))
    if node.members.roster_store.history.split is not None:
        yield Alarm("roster-split", name_of(node.me), SPLIT_ADVICE)
    if missed := next((it for it in restored_holds(node, now) if it.kind is HoldKind.POLICY), None):
        yield Alarm(POLICY_OUTDATED, name_of(node.me), f"{missed.text}; {missed.do}")
    for code in node.chain.alarms(now.wall_ms):
        yield Alarm.of(code, name_of(node.me))
    if all(entry.identity in node.members.sync.gate.refused for entry in node.roster.coordinators):
        first = node.roster.coordinators[0]
        yield Alarm("version-mismatch", first.name, node.members.sync.gate.text(first.identity))
    if missing := node.parts.missing_text():
        yield Alarm(RESTART_NEEDED, name_of(node.me), f"{missing}, so {MISSING_ADVICE}")
    for loaded in controlled(node.parts, loaded=True):
        yield from loaded.alarms(node, now)


def channel_items(node: Node, wallet_id: bytes) -> list[bytes]:
    """Return what a wallet's backup must hold of its channels. Raise StateError if the node cannot tell."""
    if node.parts.lacks(wallet_id):
        raise StateError("the node has not loaded all code for this wallet; restart it", code=RESTART_NEEDED)
    return [] if node.channel_duties is None else node.channel_duties.backup_items(wallet_id)


def sealed_settings(node: Node, plan: WalletProposal) -> bytes:
    """Return the settings for a wallet's backup, unless that is a channel wallet."""
    return b"" if is_channel_wallet(plan.charter) else node.settings.sealed


def rules_of(node: Node, plan: WalletProposal) -> Rules:
    """Return the node's sealed policies and all notes for a wallet's backup, unless that is a channel wallet."""
    if is_channel_wallet(plan.charter):
        return NO_RULES
    return Rules(sealed_policies(node.vault, node.judge.profiles), node.notes.signed)


def backup_file_of(node: Node, judge: Judge, roster_exact: bytes, plan: WalletProposal) -> BackupFile:
    """Return the backup file of a wallet whose key generation has finished."""
    wallets = node.keygen.wallets
    wallet = wallets[plan.charter.wallet_id]
    history = node.members.roster_store.history
    backup = with_history(backup_of(roster_exact, wallet, plan.exact, plan.acks, wallets.values()), history)
    channels = channel_items(node, wallet.wallet_id)
    swaps = judge.swaps.terms_of(wallet.wallet_id)
    file = write_backup(
        backup, plan.made_ms, swaps, channels, sealed_settings(node, plan), rules_of(node, plan)
    )
    return BackupFile(plan.charter.name, plan.stage, file.decode())


# Tells the owner of a restored node which of their decisions it has applied again, and what to do.


def restored_holds(node: Node, now: Now) -> Iterator[RestoredHold]:
    """Yield the holds that a node has got back, except those about wallets that it lacks or members who have left."""
    for restored in node.judge.restored.by_id.values():
        kind = restored.hold.kind
        is_shown = kind is HoldKind.POLICY or now.wall_ms < restored.at_ms + _SHOWN_MS
        if is_shown and (about := _name(node, restored)) is not None:
            yield RestoredHold(kind, about, restored.signed_ms, *_words(restored, about))


def _name(node: Node, restored: HoldRestored) -> str | None:
    subject = restored.subject
    match restored.hold.kind:
        case HoldKind.SUSPENSION:
            return node.roster.name_of(subject) if node.roster.standing(subject).may_act else None
        case HoldKind.REVOKED_GRANT:
            return subject.hex()[:16]
        case HoldKind.POLICY if subject == NO_WALLET:
            return ""
    wallet = node.keygen.wallets.get(subject)
    return None if wallet is None else wallet.charter.name


def _words(restored: HoldRestored, name: str) -> tuple[str, str]:
    """Return what happened, and what the owner can do."""
    when = f" on {local_date(restored.signed_ms, with_zone=True)}" if restored.signed_ms else ""
    again = f"again, because this restored node had lost that decision, which was made{when}"
    match restored.hold.kind:
        case HoldKind.FREEZE:
            return f"wallet {name} is frozen {again}", f"`assent thaw --wallet {name}` ends the freeze"
        case HoldKind.SUSPENSION:
            return f"{name} is suspended {again}", f"`assent member resume {name}` ends that after a delay"
        case HoldKind.REVOKED_GRANT:
            return (
                f"grant {name} is revoked {again}",
                "if you want it back, add a new one with `assent grant make`",
            )
    scope = f" for wallet {name}" if name else ""
    digest = "" if restored.hold.digest is None else f" {restored.hold.digest.hex()[:16]}"
    return (
        f"this restored node lacks the policy{digest} that you set{scope}{when}, so it asks you about every payment",
        f"set that policy, or the present one again, with `assent policy set FILE{name and f' --wallet {name}'}`",
    )
