"""Builds a commitment transaction, and the second-level transactions of its HTLCs."""

from __future__ import annotations

from functools import lru_cache
from hashlib import sha256
from typing import NamedTuple

from msgspec import Struct

from curve import Point
from lightning.bolt3 import scripts
from lightning.bolt3.scripts import Tree
from lightning.bolt3.tx import SINGLE_ANYONECANPAY, Input, Output, Tx
from lightning.terms import Balances, Htlc, Side, Terms

ANCHOR_SATS = 330
BASE_WEIGHT, HTLC_WEIGHT = 968, 172

_SEQUENCE_MARK, _LOCKTIME_MARK, _LOW_BITS = 0x80, 0x20, 0xFFFFFF


class HtlcOutput(Struct, frozen=True):
    """An HTLC on a commitment. `second` is the owner's transaction for it, and the other side signs `digest`."""

    htlc: Htlc
    vout: int
    tree: Tree
    second: Tx
    digest: bytes


class Trees(Struct, frozen=True):
    """The outputs that depend only on the terms and the per-commitment point. "Local" is the commitment's owner."""

    to_local: Tree
    to_remote: Tree
    local_anchor: Tree
    remote_anchor: Tree
    second_level: Tree


class Commitment(Struct, frozen=True):
    """One state as one side would publish it. Both funding keys sign `digest`. `htlcs` is in output order."""

    number: int
    point: bytes
    tx: Tx
    digest: bytes
    trees: Trees
    htlcs: tuple[HtlcOutput, ...]


class HtlcKeys(NamedTuple):
    """The keys in the HTLC outputs of one commitment."""

    revocation: Point
    owner: Point
    other: Point

    def tree(self, payment_hash: bytes, expiry: int, *, is_offered: bool) -> Tree:
        """Return the output of an HTLC that the commitment's owner has offered or accepted."""
        if is_offered:
            return scripts.offered(self.revocation, self.owner, self.other, payment_hash)
        return scripts.accepted(self.revocation, self.owner, self.other, payment_hash, expiry)


class _Row(NamedTuple):
    output: Output
    expiry: int = 0
    htlc: tuple[Htlc, Tree] | None = None


def funder_pays_sats(feerate: int, htlcs: int) -> int:
    """Return the fee of a commitment with `htlcs` HTLC outputs, plus both anchors, also where only one exists."""
    return feerate * (BASE_WEIGHT + HTLC_WEIGHT * htlcs) // 1000 + 2 * ANCHOR_SATS


def untrimmed(balances: Balances, dust_sats: int) -> list[Htlc]:
    """Return the HTLCs that get an output. Second-level transactions pay no fee, so the dust limit alone decides."""
    return [htlc for htlc in balances.htlcs if htlc.msat // 1000 >= dust_sats]


def funding_output(terms: Terms) -> Output:
    """Return the output that the funding coin must be."""
    return Output(terms.sats, scripts.funding_script(terms.ours.keys.funding, terms.theirs.keys.funding))


def is_marked(tx: Tx) -> bool:
    """Return True if a spend of the funding coin has the sequence and lock time of a commitment."""
    marks = tx.inputs[0].sequence >> 24, tx.locktime >> 24
    return len(tx.inputs) == 1 and marks == (_SEQUENCE_MARK, _LOCKTIME_MARK)


def number_of(terms: Terms, tx: Tx) -> int | None:
    """Return the commitment number that a spend of the funding coin states, or None if it is no commitment."""
    hidden = (tx.inputs[0].sequence & _LOW_BITS) << 24 | tx.locktime & _LOW_BITS
    return hidden ^ _obscurer(terms) if is_marked(tx) else None


@lru_cache(maxsize=128)
def trees(terms: Terms, point: bytes, *, is_ours: bool) -> Trees:
    """Return the outputs, other than HTLCs, of our or the peer's commitment with this per-commitment point."""
    owner, other = _sides(terms, is_ours)
    per_commitment = Point.from_bytes(point)
    revocation = scripts.revocation_key(Point.from_bytes(other.keys.revocation), per_commitment)
    delayed = scripts.state_key(Point.from_bytes(owner.keys.delayed), per_commitment)
    return Trees(
        scripts.to_local(delayed, revocation, other.limits.delay),
        scripts.to_remote_of(other.keys.payment),
        scripts.anchor(delayed),
        scripts.remote_anchor_of(other.keys.payment),
        scripts.second_level(delayed, revocation, other.limits.delay),
    )


def htlc_keys(terms: Terms, point: bytes, *, is_ours: bool) -> HtlcKeys:
    """Return the HTLC keys of our or the peer's commitment with this per-commitment point."""
    per_commitment = Point.from_bytes(point)
    keys = (
        scripts.state_key(Point.from_bytes(side.keys.htlc), per_commitment) for side in _sides(terms, is_ours)
    )
    return HtlcKeys(trees(terms, point, is_ours=is_ours).second_level.internal, *keys)


@lru_cache(maxsize=128)
def build(terms: Terms, balances: Balances, number: int, point: bytes, *, is_ours: bool) -> Commitment:
    """Return our or the peer's commitment with this number and per-commitment point.

    Raises:
        ValueError: a key or the point is not on the curve, or the number has more than 48 bits.
    """
    if number >> 48:
        raise ValueError(f"commitment number {number} has more than 48 bits")
    fixed = trees(terms, point, is_ours=is_ours)
    rows = _htlc_rows(terms, balances, point, is_ours)
    rows += _main_rows(terms, balances, fixed, len(rows), is_ours)
    rows.sort(key=lambda row: (row.output, row.expiry))
    hidden = number ^ _obscurer(terms)
    spend = Input(terms.txid, terms.vout, _SEQUENCE_MARK << 24 | hidden >> 24)
    locktime = _LOCKTIME_MARK << 24 | hidden & _LOW_BITS
    tx = Tx((spend,), tuple(row.output for row in rows), locktime, (funding_output(terms),))
    txid = tx.txid()
    htlcs = tuple(
        _htlc_output(*row.htlc, Input(txid, vout, 1), fixed.second_level, is_ours)
        for vout, row in enumerate(rows)
        if row.htlc
    )
    return Commitment(number, point, tx, tx.digest(), fixed, htlcs)


def _sides(terms: Terms, is_ours: bool) -> tuple[Side, Side]:
    return (terms.ours, terms.theirs) if is_ours else (terms.theirs, terms.ours)


def _obscurer(terms: Terms) -> int:
    """Return the 48 bits that hide the number of a commitment."""
    funder, other = _sides(terms, terms.we_fund)
    return int.from_bytes(sha256(funder.keys.payment + other.keys.payment).digest()[-6:])


def _main_rows(terms: Terms, balances: Balances, fixed: Trees, htlcs: int, is_ours: bool) -> list[_Row]:
    paid_sats = funder_pays_sats(balances.feerate, htlcs)
    our_sats = balances.ours_msat // 1000 - (paid_sats if terms.we_fund else 0)
    their_sats = balances.theirs_msat // 1000 - (0 if terms.we_fund else paid_sats)
    local_sats, remote_sats = (our_sats, their_sats) if is_ours else (their_sats, our_sats)
    dust_sats, rows = _sides(terms, is_ours)[0].limits.dust_sats, []
    for sats, main, anchor in (
        (local_sats, fixed.to_local, fixed.local_anchor),
        (remote_sats, fixed.to_remote, fixed.remote_anchor),
    ):
        if sats >= dust_sats:
            rows.append(_Row(Output(sats, main.script)))
        if sats >= dust_sats or htlcs:
            rows.append(_Row(Output(ANCHOR_SATS, anchor.script)))
    return rows


def _htlc_rows(terms: Terms, balances: Balances, point: bytes, is_ours: bool) -> list[_Row]:
    htlcs = untrimmed(balances, _sides(terms, is_ours)[0].limits.dust_sats)
    if not htlcs:
        return []
    keys, rows = htlc_keys(terms, point, is_ours=is_ours), []
    for htlc in htlcs:
        tree = keys.tree(htlc.payment_hash, htlc.expiry, is_offered=htlc.is_ours == is_ours)
        rows.append(_Row(Output(htlc.msat // 1000, tree.script), htlc.expiry, (htlc, tree)))
    return rows


def _htlc_output(htlc: Htlc, tree: Tree, spend: Input, second_level: Tree, is_ours: bool) -> HtlcOutput:
    sats, locktime = htlc.msat // 1000, htlc.expiry if htlc.is_ours == is_ours else 0
    second = Tx((spend,), (Output(sats, second_level.script),), locktime, (Output(sats, tree.script),))
    return HtlcOutput(htlc, spend.vout, tree, second, second.digest(0, tree.leaves[0], SINGLE_ANYONECANPAY))
