"""A node opens the preimage of an accepted invoice by its own view of the chain, and stores little for a payment."""

import pytest
from msgspec.structs import replace
from worlds import channel_members
from worlds.channel_members import OTHER, TIP
from worlds.paying_log import EXPIRY, Payments

from cluster.features.channels.protocol.members import orders
from cluster.features.channels.protocol.members.orders import NOT_READY
from cluster.features.channels.protocol.members.payment_orders import AskPreimage
from cluster.features.channels.signer import following
from cluster.features.channels.signer.chain.claiming import FRESH_MS
from cluster.protocol.records.channel.channel_events import EventRecords
from cluster.protocol.records.channel.channel_payloads import record_of
from cluster.protocol.records.snapshots import unpacked
from cluster.protocol.records.table import read
from cluster.signer.judge.chain_report import WalletOnChain
from lightning.bolt3.commitment import funding_output
from lightning.log import sessions
from lightning.log.state import Settle
from lightning.log.steps import Pay, Rename
from lightning.log.tags import Tag
from lightning.preimages import unlock_preimage
from lightning.sightings import Closing, Funding, Sight, Trace, watch_of
from policy.judging.lightning.channel_tags import EXIT_COIN
from taproot import OutPoint

CLAIM_SATS = 170_218
LAST_TIP = EXPIRY - 36 - 12 * 2


class World(Payments, channel_members.World):
    def see(self, member, tip=TIP, sats=CLAIM_SATS, **changes):
        channel, coins = self.channel, WalletOnChain(sats, outputs={OutPoint(bytes(32), 0): (b"", sats)})
        self.nodes.see_chain(member.name, {self.wallet.wallet_id: coins})
        trace = Trace(watch_of(self.group, channel), Funding(90, funding_output(channel.terms), False))
        member.member.claiming.see(Sight(tip, 253, {channel.id: replace(trace, **changes)}), self.nodes.now)


def standing_kinds(world, member):
    world.nodes.snapshot(member.name)
    return [member.seat.disk[height].kind for height in unpacked(read(member.seat.disk[-2]).standing)]


def test_a_preimage_is_opened_only_when_its_htlcs_are_certified_and_can_be_claimed():
    world = World().open()
    step, member = world.be_offered(world.invoice()), world.members[0]
    order = AskPreimage(step.invoice.payment_hash)
    world.commit(step, told=())
    assert member.refusal(order) == Tag.PREIMAGE_PAID
    world.tell(world.everyone)
    assert member.refusal(order) == NOT_READY
    closing = Closing(TIP, sessions.our_commitment(world.channel, world.channel.ours[0]).tx)
    for view in ({"tip": LAST_TIP + 1}, {"closing": closing}, {"funding": None}, {"has_gap": True}):
        world.see(member, **view)
        assert member.refusal(order) == Tag.HTLC_IN_TIME
    world.see(member)
    world.nodes.advance(FRESH_MS + 1)
    assert member.refusal(order) == NOT_READY
    openings = {}
    for each in world.members[:2]:
        world.see(each, LAST_TIP)
        openings[each.index] = each.ask(order, OTHER).point
    assert unlock_preimage(2, world.group.key, step.invoice, openings)


def test_a_preimage_waits_until_the_member_sees_the_wallets_coins_and_the_channel():
    world = World().open()
    step, member = world.be_offered(world.invoice()), world.members[0]
    order = AskPreimage(step.invoice.payment_hash)
    world.commit(step)
    world.see(member)
    world.nodes.see_chain(member.name)
    assert member.refusal(order) == NOT_READY
    world.see(member)
    member.member.claiming.see(Sight(TIP, 253, {}), world.nodes.now)
    assert member.refusal(order) == NOT_READY
    assert not member.member.membership.preimages_opened


def test_a_preimage_beyond_dust_is_opened_only_if_the_coins_can_pay_for_its_claim():
    world = World().open()
    member, steps = (
        world.members[0],
        [world.be_offered(world.invoice(msat)) for msat in (2_999_999, 3_000_000)],
    )
    world.commit(*steps)
    small, large = (AskPreimage(step.invoice.payment_hash) for step in steps)
    world.see(member, sats=CLAIM_SATS - 1)
    assert (member.refusal(small), member.refusal(large), member.report().channels_covered) == (
        None,
        EXIT_COIN,
        0,
    )
    world.see(member)
    assert (member.refusal(large), member.report().channels_covered) == (None, 1)


@pytest.mark.parametrize(("order", "tag"), [(1, None), (-1, EXIT_COIN)])
def test_only_earlier_invoices_in_other_channels_can_make_a_member_refuse_for_lack_of_coins(order, tag):
    world = World().open()
    world.commit(world.be_offered(world.invoice()))
    [accepted], member = world.state.accepted, world.members[0]
    other = replace(accepted, invoice=world.invoice(), parts=(replace(accepted.parts[0], channel=bytes(32)),))
    membership, state = member.member.membership, replace(world.state, accepted=(accepted, other)[::order])
    membership.promises = replace(membership.promises, state=state)
    world.see(member)
    assert member.refusal(AskPreimage(accepted.invoice.payment_hash)) == tag


def test_a_stored_opening_is_repeated_until_its_invoice_is_paid():
    world = World().open()
    step, member = world.be_offered(world.invoice()), world.members[0]
    order = AskPreimage(step.invoice.payment_hash)
    world.update(Settle(0), before=(step,))
    world.see(member)
    first = member.ask(order)
    assert standing_kinds(world, member).count("channel-opened") == 1
    world.members[2].restart()
    assert world.members[2].refusal(order) == NOT_READY
    member.restart()
    records = len(member.seat.disk)
    assert member.batch(*[order] * 20) == (first,) * 20 and len(member.seat.disk) == records
    world.commit(Rename(world.channel.id, world.named()))
    world.exchange()
    assert "channel-opened" not in standing_kinds(world, member)


def test_a_state_is_stored_once_and_survives_a_snapshot_beneath_a_newer_entry():
    world = World().open()
    world.pay()
    member, certified = world.members[0], world.state
    entry, state = member.seat.disk[-2:]
    assert (entry.kind, state.kind) == ("channel-entry", "channel-state") and len(read(state).payload) < 600
    world.commit(Pay(world.payment()), told=())
    before = member.member.membership.promises
    assert standing_kinds(world, member).count("channel-state") == certified.height
    member.restart()
    assert member.member.membership.promises == before and before.state == certified
    with pytest.raises(ValueError, match="missing"):
        EventRecords().read(read(state))
    damaged = record_of(before.last, 0)
    with pytest.raises(ValueError, match="malformed"):
        EventRecords().read(replace(damaged, payload=damaged.payload[:-40]))


def test_payments_need_no_allowance_of_storage_but_empty_entries_do(monkeypatch):
    world = World().open()
    monkeypatch.setattr(following, "BURST_BYTES", 0)
    monkeypatch.setattr(following, "MAX_FREE_ENTRIES", 8)
    for htlc_id in range(2):
        payment = world.pay()
        world.peer_settles(payment, htlc_id)
        world.exchange()
        world.end(payment)
    for _ in range(8):
        if world.members[0].refusal(orders.Propose(world.entry())) is None:
            world.commit()
    assert world.members[0].refusal(orders.Propose(world.entry())) == NOT_READY
