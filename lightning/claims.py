"""Builds the transactions that take a commitment's outputs to the wallet, or that pay for a commitment.

Channels share no transaction and spend no unconfirmed change of each other, or one peer could invalidate or pin them
all.
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import StrEnum
from typing import Annotated

from msgspec import Meta, Struct

from curve import Scalar, Tweak, schnorr_verify
from lightning.bolt3.tx import REPLACEABLE, SINGLE_ANYONECANPAY, Input, Output, Tx
from lightning.group import Group
from lightning.keys import KeyPath, wallet_path, wallet_script
from lightning.log.state import Forward
from lightning.sightings import WalletCoin
from lightning.signing import KeyTask
from lightning.values import MAX_HTLCS, U32, Bytes32, Bytes64, Refusal, Sats, Script, Value, decode, encode
from lightning.views import MAX_FEE_COINS, Claim, ClaimKind, HtlcClue

DUST_SATS = 330
"""The smallest Taproot output that nodes relay."""

_ANY_SCRIPT, _ANY_SIGNATURE = bytes(34), bytes(64)


class ClaimTag(StrEnum):
    """A rule about claims. No policy can relax them."""

    DUTY = "policy-sweep-duty"
    """A member signs a claim only for an output that it finds, unspent and ours, by its own view of the chain."""
    INPUTS = "policy-sweep-inputs"
    """Only an anchor child or a second level has further inputs: one to three confirmed coins of this wallet."""
    FEE_RANGE = "policy-sweep-fee-range"
    """The fee stays within the member's limit and half of what the claim secures, and the rest returns."""
    PUBLISHED = "policy-sweep-published"
    """A member stores and broadcasts only a fully signed close, commitment of ours, or claim that it rebuilt."""


class Source(Struct, frozen=True):
    """An input, the output that it spends, and its key. `proof` is the leaf and control block of a script path.

    The peer's signature for a second level fixes the output `second`, which has the input's index.
    """

    spend: Input
    output: Output
    path: KeyPath
    proof: tuple[bytes, ...] = ()
    preimage: bytes | None = None
    peer_signature: bytes | None = None
    second: Output | None = None

    def witness(self, signature: bytes) -> tuple[bytes, ...]:
        """Return the input's witness with our signature."""
        peer = () if self.peer_signature is None else (self.peer_signature + bytes([SINGLE_ANYONECANPAY]),)
        return (*peer, signature, *(() if self.preimage is None else (self.preimage,)), *self.proof)


class Duty(Struct, frozen=True):
    """An output that a member wants spent, in block `first_height` or later, and before `deadline` unless that is 0.

    For an anchor, `parent` is the commitment to pay for, and `secured_sats` is all that is ours in it. A second
    level spends `more` outputs together with `source`. `vout` and `clues` are as in a `Claim`.
    """

    channel: bytes
    kind: ClaimKind
    source: Source
    secured_sats: int
    first_height: int = 0
    deadline: int = 0
    parent: Tx | None = None
    point: bytes | None = None
    """The per-commitment point, if the commitment is ours."""
    vout: int | None = None
    clues: tuple[HtlcClue, ...] = ()
    more: tuple[Source, ...] = ()
    locktime: int = 0
    urgent_sats: int | None = None
    """The part of `secured_sats` that the deadline puts at risk, unless that is all of it."""
    certified_sats: int | None = None
    """For an anchor, the incoming HTLCs that the certified state accepts or forwards. All members agree on those."""
    forwards: tuple[Forward, ...] = ()
    """The forwards whose outgoing HTLC the peer can take until this claim confirms."""

    @property
    def sources(self) -> tuple[Source, ...]:
        """All outputs that the claim spends, besides wallet coins."""
        return self.source, *self.more

    @property
    def is_remote_anchor(self) -> bool:
        """True if it pays for a commitment of the peer, in place of ours."""
        return self.kind is ClaimKind.ANCHOR and self.vout is not None

    @property
    def free_sats(self) -> int:
        """What those outputs leave for the fee and the wallet."""
        return sum(source.output.sats for source in self.sources if source.second is None)

    def is_meant_by(self, claim: Claim) -> bool:
        """Return True if a claim is for exactly these outputs. A part of them could keep a wallet coin busy."""
        is_alike = (self.kind, self.source.spend.txid, self.vout) == (claim.kind, claim.txid, claim.vout)
        return is_alike and [clue.vout for clue in self.clues] == [clue.vout for clue in claim.htlcs]


class _EncodedSource(Value, frozen=True):
    txid: Bytes32
    vout: U32
    sequence: U32
    sats: Sats
    script: Script
    tweaks: Annotated[tuple[tuple[Bytes32, bool], ...], Meta(max_length=4)]
    factor: Bytes32 | None
    proof: Annotated[tuple[bytes, ...], Meta(max_length=2)]
    preimage: Bytes32 | None = None
    peer_signature: Bytes64 | None = None
    second_script: Script | None = None


class _EncodedClaimTx(Value, frozen=True):
    sources: Annotated[tuple[_EncodedSource, ...], Meta(min_length=1, max_length=MAX_HTLCS + MAX_FEE_COINS)]
    sats: Sats
    script: Script
    locktime: U32 = 0


class ClaimTx(Struct, frozen=True):
    """An unsigned claim with all that signing and completing it needs. Its last `output` pays the wallet."""

    sources: tuple[Source, ...]
    output: Output
    locktime: int = 0

    @property
    def tx(self) -> Tx:
        """The transaction without witnesses."""
        inputs = tuple(source.spend for source in self.sources)
        outputs = (*(source.second for source in self.sources if source.second is not None), self.output)
        return Tx(inputs, outputs, self.locktime, tuple(source.output for source in self.sources))

    def tasks(self) -> list[KeyTask]:
        """Return the key and the digest of each input."""
        tx = self.tx
        return [
            (source.path, tx.digest(index, source.proof[0] if source.proof else None))
            for index, source in enumerate(self.sources)
        ]

    def signed(self, signatures: Sequence[bytes]) -> Tx:
        """Return the transaction with one signature for each input."""
        pairs = zip(signatures, self.sources, strict=True)
        return self.tx.witnessed(*(source.witness(signature) for signature, source in pairs))

    def weight(self) -> int:
        """Return the weight of the signed transaction."""
        return self.signed([_ANY_SIGNATURE] * len(self.sources)).weight()

    def signatures_in(self, tx: Tx) -> list[bytes]:
        """Return the witness items of `tx` that stand where this claim has our signatures."""
        places = (int(source.peer_signature is not None) for source in self.sources)
        pairs = zip(tx.inputs, places, strict=False)
        return [spend.witness[place] for spend, place in pairs if place < len(spend.witness)]

    def is_signed_as(self, group: Group, tx: Tx) -> bool:
        """Return True if `tx` is exactly this claim, with valid signatures."""
        signatures = self.signatures_in(tx)
        if len(signatures) != len(self.sources) or self.signed(signatures).to_bytes() != tx.to_bytes():
            return False
        pairs = zip(self.tasks(), signatures, strict=True)
        return all(schnorr_verify(path.point(group).xonly(), msg, sig) for (path, msg), sig in pairs)

    def to_bytes(self) -> bytes:
        """Return the encoding from which a coordinator, which has no view of the chain, completes the claim."""
        sources = tuple(map(_encoded, self.sources))
        return encode(_EncodedClaimTx(sources, self.output.sats, self.output.script, self.locktime))

    @classmethod
    def read(cls, data: bytes) -> ClaimTx:
        """Parse what `to_bytes` returned. Raise ValueError if it is malformed."""
        claim = decode(data, _EncodedClaimTx)
        return cls(tuple(map(_decoded, claim.sources)), Output(claim.sats, claim.script), claim.locktime)


def build(group: Group, duty: Duty, coins: Sequence[WalletCoin], fee_sats: int, script: bytes) -> ClaimTx:
    """Return the claim that pays what its fee leaves to `script`. Raise Refusal for wrong inputs or dust."""
    allowed = range(1, MAX_FEE_COINS + 1) if duty.kind.needs_coins else range(1)
    if len(coins) not in allowed or len({coin.outpoint for coin in coins}) != len(coins):
        raise Refusal(ClaimTag.INPUTS, f"a claim of the kind {duty.kind} cannot spend these wallet coins")
    sources = (*duty.sources, *(_coin_source(group, coin) for coin in coins))
    left_sats = duty.free_sats + sum(coin.sats for coin in coins) - fee_sats
    if left_sats < DUST_SATS:
        raise Refusal(ClaimTag.FEE_RANGE, f"a fee of {fee_sats:,} sat would leave nothing for the wallet")
    return ClaimTx(sources, Output(left_sats, script), duty.locktime)


def weight(duty: Duty, coins: int) -> int:
    """Return the weight of the signed claim for a duty, with this number of wallet coins."""
    coin = Source(Input(bytes(32), 0, REPLACEABLE), Output(0, _ANY_SCRIPT), KeyPath(()))
    return ClaimTx((*duty.sources, *[coin] * coins), Output(0, _ANY_SCRIPT)).weight()


def relay_fee_sats(duty: Duty, coins: int) -> int:
    """Return 1 sat/vB for the claim: the least that nodes relay, and the least that a replacement must add."""
    return -(-weight(duty, coins) // 4)


def most_fee_sats(duty: Duty) -> int:
    """Return the fee that a claim never exceeds: half of what it secures, and no more than leaves an output."""
    half_sats = duty.secured_sats // 2
    return half_sats if duty.kind.needs_coins else min(half_sats, duty.secured_sats - DUST_SATS)


def is_worth_claiming(duty: Duty) -> bool:
    """Return True if a claim of this output can pay the lowest fee. A smaller output is left alone."""
    return relay_fee_sats(duty, int(duty.kind.needs_coins)) <= most_fee_sats(duty)


def _coin_source(group: Group, coin: WalletCoin) -> Source:
    output = Output(coin.sats, wallet_script(group, coin.branch, coin.index))
    return Source(
        Input(coin.txid, coin.vout, REPLACEABLE), output, wallet_path(group, coin.branch, coin.index)
    )


def _encoded(source: Source) -> _EncodedSource:
    spend, output, path = source.spend, source.output, source.path
    tweaks = tuple((tweak.tweak, tweak.is_xonly) for tweak in path.tweaks)
    factor = None if path.factor is None else path.factor.to_bytes()
    htlc = source.preimage, source.peer_signature, None if source.second is None else source.second.script
    return _EncodedSource(
        *spend.outpoint, spend.sequence, output.sats, output.script, tweaks, factor, source.proof, *htlc
    )


def _decoded(source: _EncodedSource) -> Source:
    factor = None if source.factor is None else Scalar.from_bytes(source.factor)
    path = KeyPath(tuple(Tweak(*tweak) for tweak in source.tweaks), factor)
    spend = Input(source.txid, source.vout, source.sequence)
    output = Output(source.sats, source.script)
    second = None if source.second_script is None else Output(source.sats, source.second_script)
    return Source(spend, output, path, source.proof, source.preimage, source.peer_signature, second)
