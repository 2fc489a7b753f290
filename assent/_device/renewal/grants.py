"""Moves what is left of a node's grants to the successor that has its new seed phrase."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, replace

from cluster.protocol.machine.step import Now
from cluster.protocol.messages.codec import Identity
from cluster.protocol.records.journal import GrantRecord, GrantRevoked
from cluster.protocol.records.log import Record
from cluster.protocol.records.signer.clocks import RecoveredRecord
from cluster.protocol.records.table import note, read
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.grants import GrantBody, id_of_grant, sign_grant
from cluster.signer.judge.policy_judge import PolicyJudge
from cluster.signer.node.node import Node
from policy.judging.granting import share_of
from policy.judging.grants import Grant
from taproot import OFFER

__all__ = ["MovedGrants", "moved_grants"]

_AFTER_MS = 60_000
"""How long after the successor's start its grants are dated. It treats any earlier grant as used up."""


@dataclass(frozen=True, slots=True)
class MovedGrants:
    """The records that give the successor its grants, and those that revoke them at the old node."""

    given: tuple[Record, ...]
    revoked: tuple[Record, ...]


def moved_grants(
    old: Node,
    judge: PolicyJudge,
    wallet_ids: Collection[bytes],
    successor: Identity,
    now: Now,
    records: Iterable[Record],
) -> MovedGrants:
    """Return the records that move an old node's grants for these wallets. `given` must follow `NodeJoined`."""
    # Not before the old node's last spend, even if the system clock has been set back.
    start_ms = max(now.wall_ms, judge.reading(now).now_ms)
    given, revoked = [], []
    for active in judge.grants.all:
        if active.wallet_id not in wallet_ids:
            continue
        revoked.append(note(GrantRevoked(now.wall_ms, active.grant.id), active.wallet_id))
        if old.heads.quarantine is None:  # a log that was rolled back shows too little as used
            for body in _rest(
                judge, active.grant, old.keygen.wallets[active.wallet_id], start_ms + _AFTER_MS
            ):
                given.append(
                    note(GrantRecord(now.wall_ms, *sign_grant(body, successor.sign)), active.wallet_id)
                )
    # Otherwise the start would be dated when the clock is next confirmed, which is after the grants.
    dated = [note(RecoveredRecord(start_ms, confirmed=True))] if given else []
    lost_ms = _lost_until(records, now) | dict.fromkeys(
        wallet_ids if old.heads.quarantine else (), now.wall_ms
    )
    return MovedGrants((*dated, *_ended_offers(judge, lost_ms, successor, now), *given), tuple(revoked))


def _lost_until(records: Iterable[Record], now: Now) -> dict[bytes, int]:
    """Return until when a restored member may have lost grants, by wallet."""
    return {
        record.wallet_id: read(record).at_ms if record.kind == "channel-back" else now.wall_ms
        for record in records
        if record.kind in {"channel-unproven", "channel-back"} and any(record.wallet_id)
    }


def _ended_offers(
    judge: PolicyJudge, lost_ms: dict[bytes, int], successor: Identity, now: Now
) -> Iterator[Record]:
    """Yield a revoked grant for each offer that has had one, and for `Grants.lost_ms`, so that the successor asks."""
    ended = {offer: (last.wallet_id, last.grant.made_at_ms) for offer, last in judge.grants.offers.items()}
    ended |= {OFFER + wallet_id: (wallet_id, at_ms) for wallet_id, at_ms in lost_ms.items()}
    for offer, (wallet_id, at_ms) in ended.items():
        body = GrantBody(wallet_id, offer, 1, 0, 1, "", at_ms, bytes(32))
        encoded, signature = sign_grant(body, successor.sign)
        yield note(GrantRecord(now.wall_ms, encoded, signature), wallet_id)
        yield note(GrantRevoked(now.wall_ms, id_of_grant(encoded)), wallet_id)


def _rest(judge: PolicyJudge, grant: Grant, wallet: Wallet, made_at_ms: int) -> Iterator[GrantBody]:
    """Yield the largest grant of which this node's part is no more than it has left, unless that is nothing."""
    left, profile = judge.left_of(grant, wallet), judge.profiles.profile_for(wallet.wallet_id)
    if (
        left is None
        or profile is None
        or not left.sum_sats
        or not left.payments
        or grant.until_ms <= made_at_ms
    ):
        return
    facts = judge.wallet_facts(wallet)

    def largest(whole: int, most: int) -> int:
        def part(value: int) -> int:
            return share_of(replace(grant, sum_sats=value), profile, facts).sum_sats

        return bisect_right(range(whole + 1), most, key=part) - 1

    sum_sats, payments = largest(grant.sum_sats, left.sum_sats), largest(grant.payments, left.payments)
    yield GrantBody(
        wallet.wallet_id,
        grant.script,
        sum_sats,
        grant.until_ms,
        payments,
        grant.must_sign,
        made_at_ms,
        grant.id,
    )
