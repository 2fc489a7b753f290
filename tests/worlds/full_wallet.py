"""States at every limit of the rules, certified by 7 members who sign anything."""

from msgspec.structs import replace
from worlds.channel_log import World
from worlds.nested import fresh

from cluster.features.channels.protocol.members.orders import CatchUp
from lightning.log.certificates import certificate_of, sign_ack
from lightning.log.state import (
    MAX_ACCEPTED,
    MAX_AHEAD,
    MAX_ENTERED,
    MAX_INDEXES,
    MAX_PARTS,
    MAX_PAYMENTS,
    RULES,
    Accepted,
    Add,
    Fail,
    InvoiceLock,
    Part,
    Paying,
    Payment,
    Return,
    SetFee,
    Settle,
    Signers,
    State,
)
from lightning.log.steps import Entry
from lightning.terms import Htlc
from lightning.values import MAX_CHANNELS, MAX_HTLCS

BIG = 2**62


def full_channel(channel, count):
    """Return a funded channel with `count` HTLCs in every place that one can be in, and the largest numbers."""
    big = 2**62
    htlcs = (Htlc(True, big, 10**18, bytes(32), 2**31, bytes(32)),) * count
    balances = replace(channel.ours[0].balances, ours_msat=10**18, theirs_msat=10**18, htlcs=htlcs)
    signers = Signers(tuple(range(7)), replace(channel.next_signers.exit_lock, number=big))
    signatures = (bytes(64),) * count
    ours = replace(
        channel.ours[0], number=big, balances=balances, htlc_signatures=signatures, signers=signers
    )
    numbers = dict.fromkeys(("their_next_htlc_id", "our_next_htlc_id", "signed_at", "first_payable_id"), big)
    return replace(
        channel,
        next_signers=signers,
        ours=(ours,) * 2,
        theirs=(replace(channel.theirs[0], number=big, balances=balances),) * 2,
        their_next_point=bytes(33),
        revoked_lock=signers.exit_lock,
        their_secrets=((big, bytes(32)),) * 49,
        signed=tuple(Add(htlc, bytes(32)) for htlc in htlcs),
        acked=(Fail(big, 2**15),) * min(count, 1),
        taken=(*(Settle(big, bytes(32)),) * count, SetFee(2**31)),
        returned=(SetFee(2**31),),
        took_last=True,
        must_close=True,
        **numbers,
    )


class FullWallet(World):
    """`full` has 128 channels with all their HTLCs, and the most of everything else."""

    def __init__(self):
        super().__init__(5, 7, 2)
        channel, part = full_channel(self.open().channel, 2 * MAX_HTLCS), Part(bytes(32), BIG, 10**18, 2**31)
        payment = Payment(bytes(32), bytes(32), 10**18, 10**18, 2**31, BIG)
        proposals = (replace(channel.proposal, channel=fresh()) for _ in range(MAX_CHANNELS))
        invoices = (InvoiceLock(fresh(), 10**18, bytes(129)) for _ in range(MAX_ACCEPTED))
        self.full = State(
            BIG,
            RULES,
            tuple(replace(channel, proposal=proposal) for proposal in proposals),
            used_indexes=(MAX_INDEXES - 1,) * MAX_INDEXES,
            used_ids=(bytes(32),) * 4 * MAX_INDEXES,
            payments=tuple(
                Paying(replace(payment, id=fresh()), True, (part,) * MAX_PARTS, 10**18, bytes(32))
                for _ in range(MAX_PAYMENTS)
            ),
            entered=(*((BIG, b""),) * MAX_AHEAD, (BIG, bytes(8 * MAX_ENTERED))),
            accepted=tuple(Accepted(invoice, (part,), bytes(32)) for invoice in invoices),
            returns=(Return(bytes(32), 2**31, 2**31, bytes(32), BIG, ((999, BIG),) * MAX_CHANNELS),) * 7,
        )

    def certified(self, state, listed=None):
        """Return the state with a certificate in which every member lists every channel."""
        entry, listed = Entry(state.height, None), listed or [channel.id for channel in state.channels]
        acks = [sign_ack(self.group, entry, state, m.index, bytes(32), listed, m.sign) for m in self.members]
        return CatchUp(state, certificate_of(self.group, entry, state, acks))

    def at(self, height):
        """Return a certified state of four channels, which all differ from those at other heights."""
        channels = tuple(replace(channel, signed_at=height) for channel in self.full.channels[:4])
        return self.certified(State(height, RULES, channels))
