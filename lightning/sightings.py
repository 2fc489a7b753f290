"""What a member has found in the chain about a channel, and how each further block changes that.

A txid does not cover witnesses, so a backend could strip or replace them. They serve only as a source of preimages,
which prove themselves.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from msgspec import Struct
from msgspec.structs import replace

from lightning.bolt3 import commitment, scripts
from lightning.bolt3.tx import Outpoint, Output, Tx
from lightning.group import Group
from lightning.keys import closing_script
from lightning.log.state import Channel
from lightning.terms import Terms
from lightning.values import Value

MAX_WITNESS_ITEMS = 4
"""How many 32-byte items of a witness are kept. A valid spend of an HTLC has one, or two with an annex."""


class Watch(Value, frozen=True):
    """What to look for, from block `birth_height` on. `wallet_script` is where the channel's money returns."""

    channel: bytes
    birth_height: int
    terms: Terms
    wallet_script: bytes


class Funding(Value, frozen=True):
    """The output that a block has at the funding outpoint. It may not be the one that was agreed."""

    height: int
    output: Output
    is_coinbase: bool


class Closing(Value, frozen=True):
    """The confirmed spend of the funding coin, without its witness."""

    height: int
    tx: Tx


class Taken(Value, frozen=True):
    """The confirmed spend of the closing transaction's output `vout`, and what it paid to the wallet.

    `items` are those of its witness that may be preimages.
    """

    height: int
    vout: int
    txid: bytes
    returned_sats: int
    items: tuple[bytes, ...] = ()


class Second(Value, frozen=True):
    """The confirmed second-level output `outpoint` of the HTLC output `vout`, and its own spend, if that is mined."""

    height: int
    vout: int
    outpoint: Outpoint
    sats: int
    taken: Taken | None = None


class Trace(Value, frozen=True):
    """All that the blocks so far hold about a channel. With `has_gap`, some of them could not be read."""

    watch: Watch
    funding: Funding | None = None
    closing: Closing | None = None
    taken: tuple[Taken, ...] = ()
    has_gap: bool = False
    second_script: bytes = b""
    """The script of the closing transaction's second level. Only a member can derive it, so it may come late."""
    seconds: tuple[Second, ...] = ()

    def taker(self, vout: int) -> Taken | None:
        """Return the confirmed spend of this output of the closing transaction, or None."""
        return next((taken for taken in self.taken if taken.vout == vout), None)

    def second(self, vout: int) -> Second | None:
        """Return the second-level output to which this output of the closing transaction went, or None."""
        return next((second for second in self.seconds if second.vout == vout), None)

    def spender(self, outpoint: Outpoint) -> Taken | None:
        """Return the confirmed spend of a second-level output or, for any other txid, of the closing's output."""
        for second in self.seconds:
            if second.outpoint == outpoint:
                return second.taken
        return self.taker(outpoint[1])

    def is_unspent(self, outpoint: Outpoint) -> bool:
        """Return True for an output of the closing transaction or of its second level that no block spends."""
        is_mined = any(second.outpoint == outpoint for second in self.seconds) or (
            self.closing is not None and self.closing.tx.txid() == outpoint[0]
        )
        return is_mined and self.spender(outpoint) is None


class Mined(Struct, frozen=True):
    """A transaction in a block. `stripped` is its encoding without witnesses, or empty if the block is pruned.

    `witnesses` has one for each input, or is empty if the backend sent none.
    """

    txid: bytes
    spends: Sequence[Outpoint]
    outputs: Sequence[Output]
    is_coinbase: bool
    stripped: bytes
    witnesses: Sequence[Sequence[bytes]] = ()


class WalletCoin(Struct, frozen=True):
    """A confirmed, spendable coin of the channel wallet, at the address with this branch and index."""

    txid: bytes
    vout: int
    sats: int
    branch: int
    index: int

    @property
    def outpoint(self) -> Outpoint:
        """The coin's txid and output index."""
        return self.txid, self.vout


class Sight(Struct, frozen=True):
    """A member's own view of the chain for one wallet. `feerate` is the recent blocks', in sat per 1,000 weight.

    `traces` holds the channels that are scanned up to `tip`. `conflicts` has, by channel id, the height of a
    transaction that spent an input of our funding transaction in its place. `refused` has the coins of claims that
    the backend did not take, each with the tip at which that last happened. It also has the funding coin of
    a channel while the backend takes no commitment of ours.
    """

    tip: int
    feerate: int
    traces: Mapping[bytes, Trace]
    coins: Sequence[WalletCoin] = ()
    conflicts: Mapping[bytes, int] = {}
    refused: Mapping[Outpoint, int] = {}
    checks_witnesses: bool = False
    """True if the traces come from whole blocks whose witness commitments were verified."""

    def depth(self, height: int) -> int:
        """Return the number of confirmations of the block at `height`."""
        return self.tip - height + 1


def watch_of(group: Group, channel: Channel) -> Watch | None:
    """Return what to look for, or None while the channel has no funding coin."""
    if channel.terms is None:
        return None
    proposal = channel.proposal
    wallet_script = closing_script(group, proposal.closing_index)
    return Watch(channel.id, proposal.birth_height, channel.terms, wallet_script)


def before_birth(watch: Watch) -> int:
    """Return the last height that need not be read for a channel."""
    # The block at the birth height may be replaced by one that has the funding transaction, and so may its parents.
    return max(watch.birth_height - 7, -1)


def watched_scripts(trace: Trace) -> set[bytes]:
    """Return the scripts of all coins whose creation or spend changes the trace."""
    terms = trace.watch.terms
    watched = {commitment.funding_output(terms).script, scripts.to_remote_of(terms.ours.keys.payment).script}
    # The outputs of a mutual close are ordinary addresses, and the peer's may have any amount of history.
    if trace.closing is not None and commitment.is_marked(trace.closing.tx):
        watched.update(output.script for output in trace.closing.tx.outputs)
    return watched | {trace.second_script} if trace.second_script else watched


def watched_txids(trace: Trace) -> set[bytes]:
    """Return the txids of which a transaction must have or spend one to change the trace."""
    closing = [] if trace.closing is None else [trace.closing.tx.txid()]
    return {trace.watch.terms.txid, *closing, *(second.outpoint[0] for second in trace.seconds)}


def advance(trace: Trace, height: int, mined: Mined) -> Trace:
    """Return the trace after a transaction of the block at `height`. Seeing one twice changes nothing."""
    terms = trace.watch.terms
    if mined.txid == terms.txid and terms.vout < len(mined.outputs):
        return replace(trace, funding=Funding(height, mined.outputs[terms.vout], mined.is_coinbase))
    if (terms.txid, terms.vout) in mined.spends:
        return replace(trace, closing=Closing(height, Tx.parse(mined.stripped, most=len(mined.stripped))))
    if trace.closing is None:
        return trace
    returned_sats = sum(output.sats for output in mined.outputs if output.script == trace.watch.wallet_script)
    seconds = tuple(
        replace(second, taken=Taken(height, second.vout, mined.txid, returned_sats))
        if second.outpoint in mined.spends
        else second
        for second in trace.seconds
    )
    closing, closing_txid, taken = trace.closing.tx, trace.closing.tx.txid(), trace.taken
    for index, (txid, vout) in enumerate(mined.spends):
        if txid == closing_txid and vout < len(closing.outputs) and trace.taker(vout) is None:
            taken += (Taken(height, vout, mined.txid, returned_sats, _possible_preimages(mined, index)),)
            # SINGLE|ANYONECANPAY binds the output with the input's index, wherever that is in a batch.
            second = Output(closing.outputs[vout].sats, trace.second_script)
            if trace.second_script and second in mined.outputs[index : index + 1]:
                seconds += (Second(height, vout, (mined.txid, index), second.sats),)
    return replace(trace, taken=taken, seconds=seconds)


def _possible_preimages(mined: Mined, index: int) -> tuple[bytes, ...]:
    """Return the items of 32 bytes at any position, since an annex shifts the others."""
    witness = mined.witnesses[index] if index < len(mined.witnesses) else ()
    return tuple(item for item in witness if len(item) == 32)[:MAX_WITNESS_ITEMS]


def rewind(trace: Trace, height: int) -> Trace:
    """Return the trace without what it found above block `height`."""
    closing = trace.closing if trace.closing and trace.closing.height <= height else None
    return replace(
        trace,
        funding=trace.funding if trace.funding and trace.funding.height <= height else None,
        closing=closing,
        taken=tuple(taken for taken in trace.taken if taken.height <= height),
        second_script=trace.second_script if closing else b"",
        seconds=tuple(
            replace(second, taken=None) if second.taken and second.taken.height > height else second
            for second in trace.seconds
            if second.height <= height
        ),
    )
