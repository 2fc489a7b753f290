"""The entries of the log, their steps, and the signed statements that they carry."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated

from msgspec import Meta

from lightning.book import ProvenLock
from lightning.log.state import MAX_FORWARDS, Forward, HtlcSignatures, InvoiceLock, Payment, Proposal, Updates
from lightning.terms import Side
from lightning.values import (
    MAX_CHANNELS,
    MAX_HTLCS,
    MAX_MEMBERS,
    U16,
    U32,
    U63,
    Bytes32,
    Bytes33,
    Bytes64,
    Bytes66,
    Member,
    Members,
    Msat,
    RawTx,
    Value,
)


class Verdict(Value, frozen=True):
    """A member's signed approval of a `Proposal`, a `Forward` or a `Fact`."""

    member: Member
    signature: Bytes64


Verdicts = Annotated[tuple[Verdict, ...], Meta(max_length=MAX_MEMBERS)]


class PaymentVerdict(Value, frozen=True):
    """A member's signed approval of a `Payment`, which counts only together with those of the members `beside`."""

    member: Member
    signature: Bytes64
    beside: Annotated[tuple[Member, ...], Meta(max_length=MAX_MEMBERS)] = ()


class Lapsed(Value, frozen=True):
    """A member's statement that it has not approved a payment and never will. With w of them, it has failed."""

    payment: Payment


class FactKind(StrEnum):
    """What a member can state about a channel from its own view of the chain."""

    FUNDED = "funded"
    """The funding coin is 6 blocks deep."""
    CLOSED = "closed"
    """Its spend is 6 blocks deep."""
    ABANDONED = "abandoned"
    """The funding coin is not expected any more. The channel keeps its exit."""
    RESOLVED = "resolved"
    """Nothing of ours is left in it, and none can arrive. The channel leaves the state."""
    HTLC_CLAIMED = "htlc-claimed"
    """The peer took our HTLC on chain, 6 blocks deep."""
    HTLC_GONE = "htlc-gone"
    """We took our HTLC back on chain, or the confirmed commitment has no output for it, 6 blocks deep."""


class Fact(Value, frozen=True):
    """A statement about one channel, or about our HTLC with the id `htlc` in it."""

    channel: Bytes32
    kind: FactKind
    htlc: U63 | None = None


class NamedSigners(Value, frozen=True):
    """The signers of our next commitment, and the next unused exit lock."""

    ids: Members
    exit_lock: ProvenLock


class Open(Value, frozen=True, tag="open"):
    """Starts a channel that w members approved."""

    proposal: Proposal
    verdicts: Verdicts
    signers: NamedSigners


class Drop(Value, frozen=True, tag="drop"):
    """Removes a channel without a commitment of ours, which nobody can have funded. Its book and index stay used."""

    channel: Bytes32


class Fund(Value, frozen=True, tag="fund"):
    """Adds the peer's side and the funding coin. If we fund, `unsigned_tx` is the whole funding transaction."""

    channel: Bytes32
    theirs: Side
    first_point: Bytes33
    txid: Bytes32
    vout: U16
    unsigned_tx: RawTx = b""


class Offered(Value, frozen=True):
    """The peer's `commitment_signed` with its updates, the secret lock of that commitment, and our nonce sums."""

    channel: Bytes32
    updates: Updates
    secret_lock: ProvenLock
    peer_psig: Bytes32
    peer_nonce: Bytes66
    nonce_sums: Bytes66
    htlc_signatures: HtlcSignatures = ()


class Take(Value, frozen=True, tag="take"):
    """Takes our next commitment, and so revokes the one before."""

    offered: Offered
    presignature: Bytes32
    next_signers: NamedSigners


class Sign(Value, frozen=True, tag="sign"):
    """Adds the peer's next commitment. Only commitment 1 brings its `point`, from `channel_ready`."""

    channel: Bytes32
    updates: Updates = ()
    point: Bytes33 | None = None
    verdicts: Annotated[tuple[Verdicts, ...], Meta(max_length=MAX_FORWARDS)] = ()
    """The verdicts on each forward that the updates add, in their order."""


class Revoked(Value, frozen=True, tag="revoked"):
    """The peer's `revoke_and_ack`."""

    channel: Bytes32
    secret: Bytes32
    next_point: Bytes33


class Rename(Value, frozen=True, tag="signers"):
    """Names new signers and the next exit lock, because a named signer has lost its nonce or is away."""

    channel: Bytes32
    signers: NamedSigners


class Seen(Value, frozen=True, tag="seen"):
    """A fact that w members state."""

    fact: Fact
    verdicts: Verdicts


class Upgrade(Value, frozen=True, tag="upgrade"):
    """Moves the log to a higher version of the rules, in an entry of its own.

    Nothing reads `verdicts`. Stored entries have them, and their hashes cover them.
    """

    rules: U16
    verdicts: Verdicts = ()


class Pay(Value, frozen=True, tag="pay"):
    """Enters a payment. Without verdicts it only keeps its place, and a later `pay` brings them."""

    payment: Payment
    verdicts: Annotated[tuple[PaymentVerdict, ...], Meta(max_length=MAX_MEMBERS)] = ()


class End(Value, frozen=True, tag="ended"):
    """Removes a payment without open HTLCs, and repeats its result. It has failed if both are left out."""

    payment: Payment
    sent_msat: Msat = 0
    preimage: Bytes32 | None = None


class Accept(Value, frozen=True, tag="accept"):
    """Binds irrevocable HTLCs of peers, each given by channel and id, to the invoice that they pay."""

    invoice: InvoiceLock
    htlcs: Annotated[tuple[tuple[Bytes32, U63], ...], Meta(min_length=1, max_length=MAX_HTLCS)]


class Preimage(Value, frozen=True, tag="preimage"):
    """The preimage of a payment, a forward or an accepted invoice, from any source."""

    preimage: Bytes32


class StartForward(Value, frozen=True, tag="forward"):
    """Binds an irrevocable HTLC of a peer to a forward. The members' duties for it begin here."""

    forward: Forward


class Unforward(Value, frozen=True, tag="unforward"):
    """Removes the forward with this id, for which we have added no HTLC."""

    forward: Bytes32


class Returning(Value, frozen=True):
    """A member's statement that it may have lost records, and asks to come back for the `count`th time.

    `lineage` is that of its record log. It draws `nonce` after the loss, and never stores it.
    """

    count: U32
    lineage: U32
    nonce: Bytes32


class Back(Value, frozen=True, tag="back"):
    """Lets the member that signed `statement` take part again, from the next entry on."""

    statement: Returning
    verdict: Verdict


class Handover(Value, frozen=True, tag="members"):
    """Ends the log of the present members, and passes it to those of this share epoch."""

    epoch: Bytes32


class Retirement(Value, frozen=True):
    """An old member's promise to open nothing more with its old share. It vouches except in the `listed` channels."""

    member: Member
    signature: Bytes64
    listed: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_CHANNELS)] = ()


class Resume(Value, frozen=True, tag="resume"):
    """Starts the log of new members, with w old members' retirements and, by channel, new signers."""

    retirements: Annotated[tuple[Retirement, ...], Meta(max_length=MAX_MEMBERS)]
    signers: Annotated[tuple[tuple[Bytes32, NamedSigners], ...], Meta(max_length=MAX_CHANNELS)] = ()


Step = (
    Open
    | Drop
    | Fund
    | Take
    | Sign
    | Revoked
    | Rename
    | Seen
    | Upgrade
    | Pay
    | End
    | Accept
    | Preimage
    | Back
    | Handover
    | Resume
    | StartForward
    | Unforward
)
MAX_STEPS = 512
Steps = Annotated[tuple[Step, ...], Meta(max_length=MAX_STEPS)]


class Ack(Value, frozen=True):
    """A member's signature over an entry and the resulting state.

    It vouches for the entry's revocations, except in the `listed` channels. `head` is the head of its record log.
    """

    member: Member
    head: Bytes32
    signature: Bytes64
    listed: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_CHANNELS)] = ()


class Certificate(Value, frozen=True):
    """At least w acknowledgements of the entry at `height`."""

    height: U63
    entry_hash: Bytes32
    state_hash: Bytes32
    acks: Annotated[tuple[Ack, ...], Meta(max_length=MAX_MEMBERS)]


class Entry(Value, frozen=True):
    """The steps that lead to the state at `height`. Only the first entry has no certificate of the one before."""

    height: U63
    certificate: Certificate | None
    steps: Steps = ()


class CertifiedEntry(Value, frozen=True):
    """An entry with its own certificate. It proves the result of each payment that ends in it."""

    entry: Entry
    certificate: Certificate
