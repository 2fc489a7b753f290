# tier: ci
"""A member that restarts or stops delays one payment briefly, and costs one exit lock. All times are simulated."""

from dataclasses import replace

import pytest
from worlds.channel_members import HOST
from worlds.distant_channels import MSAT, Distant

from cluster.features.channels.host import ports
from cluster.features.channels.host.log.members import GONE_AFTER_MS
from cluster.features.channels.host.log.rounds import ROUND_MS
from cluster.features.channels.protocol.members.signing_orders import Draft, Parts
from cluster.features.channels.protocol.reports import Replies
from cluster.protocol.messages.kinds import Kind
from lightning.values import decode


class Shop(Distant):
    """Notes how the host ends its connections."""

    def __init__(self, *args, **more):
        self.hang_ups = []
        super().__init__(*args, **more)

    def _carry(self):
        if self.connection is not None and self.to_peer and isinstance(self.to_peer[0], ports.Disconnect):
            self.hang_ups.append(self.to_peer[0].call_back)
        return super()._carry()

    def sale_ms(self, invoice):
        began_ms = self.now.monotonic_ms
        assert isinstance(self.be_paid(invoice)[0], bytes)
        return self.now.monotonic_ms - began_ms


class SlowShop(Shop):
    """A member in `signing_ms` takes that long for each new signature, and sends nothing meanwhile."""

    def __init__(self):
        self.signing_ms, self._busy_until_ms, self._signed = {}, {}, set()
        super().__init__()

    def _delayed(self, envelope):
        name, now_ms = envelope.sender, self.now.monotonic_ms
        if name not in self.signing_ms:
            return super()._delayed(envelope)
        until_ms = max(self._busy_until_ms.get(name, 0), now_ms) + 1
        if envelope.kind is Kind.CHANNEL_REPLIES:
            replies = decode(self._open(envelope).body.payload, Replies).replies
            new = {reply.psigs for reply in replies if isinstance(reply, Parts)} - self._signed
            self._signed |= new
            until_ms += len(new) * self.signing_ms[name]
        self._busy_until_ms[name] = until_ms
        return [replace(envelope, delay_ms=until_ms - now_ms)]


def test_after_each_restart_the_peer_is_called_back_at_most_once_and_no_timer_is_awaited():
    shop = Shop().accept()
    for name in shop.node_names:
        invoice, before = shop.invoice(MSAT), len(shop.hang_ups)
        was_named = shop.node_names.index(name) in shop.channel.next_signers.ids
        shop.restart(name)
        assert shop.sale_ms(invoice) < GONE_AFTER_MS
        assert shop.hang_ups[before:] == [True] * was_named
        shop.run(ms=2_000)
    assert shop.hang_ups


@pytest.mark.parametrize("is_named", [True, False])
def test_a_stopped_signer_is_awaited_only_once_and_not_until_its_report_expires(is_named):
    shop = Shop().accept()
    invoice, named = shop.invoice(MSAT), shop.channel.next_signers.ids
    [spare] = set(range(4)).difference(named)
    if not is_named:  # so that the host chooses the spare next
        shop.hosted().parts.members.blame(named[:1])
    shop.stop(shop.node_names[named[0] if is_named else spare])
    assert shop.sale_ms(invoice) < 2 * GONE_AFTER_MS
    assert shop.hang_ups == [True] and not shop.channel.must_close


def test_a_last_message_of_a_stopped_signer_does_not_prolong_the_wait():
    shop = Shop().accept()
    invoice, signer = shop.invoice(MSAT), shop.channel.next_signers.ids[0]
    shop.stop(shop.node_names[signer])
    shop.peer.pay(invoice.invoice, shop.blocks.tip + 147)
    shop.run(ms=100)
    shop.hosted().parts.members.hear(signer)
    assert shop.run(lambda: shop.hang_ups, ms=GONE_AFTER_MS + 1_000)


def test_a_signer_that_misses_one_order_keeps_its_place():
    shop, missed = Shop().accept(), []
    signer = shop.channel.next_signers.ids[0]

    def lose_once(member, order, reply):
        if member == signer and isinstance(order, Draft) and not missed:
            missed.append(order)
            return None
        return reply

    shop.tamper = lose_once
    shop.sale_ms(shop.invoice(MSAT))
    assert missed and not shop.hang_ups


def test_a_slow_signer_that_nobody_can_replace_is_awaited():
    shop = Shop(2, 3).accept()
    invoice, name = shop.invoice(MSAT), shop.node_names[shop.channel.next_signers.ids[0]]
    shop.dark.add(name)
    shop.peer.pay(invoice.invoice, shop.blocks.tip + 147)
    shop.run(ms=ROUND_MS // 3)
    shop.dark.clear()
    shop.wait(lambda: shop.peer.is_quiet)
    assert not shop.hang_ups


@pytest.mark.parametrize("signing_ms", [(4_000, 4_000), (3_000, 5_000, 7_000, 9_000)])
def test_signers_that_are_only_slow_cost_one_connection_each_at_most(signing_ms):
    shop = SlowShop().accept()
    shop.signing_ms = dict(zip(shop.node_names, signing_ms, strict=False))
    for _ in range(2):
        [htlc_id] = shop.peer.pay(shop.invoice(MSAT).invoice, shop.blocks.tip + 147)
        assert shop.run(lambda: htlc_id in shop.peer.results and shop.peer.is_quiet, ms=120_000)  # noqa: B023
        assert isinstance(shop.peer.results[htlc_id], bytes)
    assert len(shop.hang_ups) <= len(signing_ms)


def test_a_late_reply_that_cost_no_connection_does_not_prolong_the_wait_after_a_stop():
    shop = SlowShop().accept()
    shop.signing_ms = dict.fromkeys(shop.node_names, 3_000)
    shop.sale_ms(shop.invoice(MSAT))
    shop.signing_ms.clear()
    shop.sale_ms(shop.invoice(MSAT))
    assert not shop.hang_ups
    invoice = shop.invoice(MSAT)
    shop.stop(shop.node_names[shop.channel.next_signers.ids[0]])
    assert shop.sale_ms(invoice) < 2 * GONE_AFTER_MS


def test_a_restart_of_the_host_costs_no_exit_lock_and_no_further_connection():
    shop = Shop().accept()
    shop.sale_ms(shop.invoice(MSAT))
    invoice, signers = shop.invoice(MSAT), shop.channel.next_signers
    shop.restart(HOST)
    shop.wait(lambda: shop.connection is not None and shop.peer.is_quiet)
    shop.sale_ms(invoice)
    assert not shop.hang_ups and shop.channel.next_signers.exit_lock.number == signers.exit_lock.number + 2


def test_a_secret_is_released_soon_if_one_member_missed_its_entry_and_another_stops():
    shop = Shop().accept()
    signers = shop.channel.next_signers.ids
    [spare] = (name for i, name in enumerate(shop.node_names) if i not in signers)
    shop.dark.add(spare)
    shop.peer.pay(shop.invoice(MSAT).invoice, shop.blocks.tip + 147)
    number = shop.channel.ours[-1].number
    shop.wait(lambda: shop.channel.ours[-1].number > number)
    shop.stop(shop.node_names[signers[0]])
    shop.dark.clear()
    assert shop.run(lambda: shop.peer.is_quiet, ms=2 * GONE_AFTER_MS)
