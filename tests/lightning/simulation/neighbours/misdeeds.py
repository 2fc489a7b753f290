"""What a hostile peer does to the real host. Each yields what it waits for, or None to pause, so that they overlap."""

from msgspec.structs import replace
from worlds.nested import fresh

from cluster.features.channels.protocol.clients.payments import PayInvoices
from lightning.wire import messages as wire
from lightning.wire.fields import Message
from tests.lightning.simulation.payments import amount_msat


def _traffic(world, peer, random):
    """Start a payment in the peer's channel, in one direction or the other."""
    random.choice((world.start_paying, world.start_receiving))(peer, amount_msat(random))


def time_failure(world, peer, random):
    """Fail our HTLC, take it on chain, and revoke just before the host hears of that, or later."""
    peer.network.is_holding = True
    _, request, payment_hash = world.start_paying(peer, 1000 * random.randrange(15_000, 48_000))
    yield lambda: peer.network.held
    if random.random() < 0.5:
        world.ask_news(PayInvoices((request,), are_withdrawn=True))
    commitment, stake, success = peer.theft(payment_hash)
    peer.ignores = wire.CommitmentSigned
    peer.release(fail=True)
    yield lambda: peer.unread
    world.outside.sold.add(payment_hash)
    world.outside.stakes.add(stake)
    world.mine(0, *(commitment, success)[: random.choice((1, 2, 2, 2))])
    if random.random() < 0.25:
        yield
    peer.read_on()


def fail_payments(world, peer, random):
    """Fail our HTLC in good order, or hold it until it expires."""
    peer.network.is_holding = True
    world.start_paying(peer, amount_msat(random))
    yield lambda: peer.network.held
    if random.random() < 0.7:
        peer.release(fail=True)


def update_fees(world, peer, random):
    """Set rates within the policy, the cap and the ceiling, and beyond each, across a payment."""
    _traffic(world, peer, random)
    for _ in range(random.randint(1, 3)):
        yield
        peer.set_fee(random.choice((0, 253, 2_500, 7_500, 24_000, 100_000, 100_000, 500_000, 500_001)))


def fill_channel(world, peer, random):
    """Take all 30 places or one more, with HTLCs that never become irrevocable or never complete an invoice."""
    places = random.choice((30, 30, 31))
    if random.random() < 0.5:
        peer.ignores = wire.CommitmentSigned
        peer.add(*[1] * places)
    else:
        peer.pay(world.issue(peer, 40_000_000), world.blocks.tip + 147, *[1_000] * places)
    yield


def fill_all_channels(world, peer, random):
    """Let a crowd of peers take all their places."""
    for other in world.crowd:
        other.ignores = wire.CommitmentSigned
        other.add(*[1] * 30)
    yield lambda: all(other.unread for other in world.crowd)


def probe(world, peer, random):
    """Send HTLCs that pay nothing, in some runs until the host paces them."""
    for _ in range(random.choice((1, 2, 6))):
        if random.random() < 0.5:
            peer.add(random.choice((1, 5_000_000)))
        else:
            peer.pay(world.issue(peer, 5_000_000), world.blocks.tip + 147, secret=fresh())
        yield lambda: peer.is_quiet


def fall_silent(world, peer, random):
    """Stop answering at some message of a payment, with or without a connection."""
    _traffic(world, peer, random)
    yield
    peer.ignores = random.choice((Message, wire.CommitmentSigned, wire.RevokeAndAck))
    if random.random() < 0.3:
        world.hang_up(peer)


def send_garbage(world, peer, random):
    """Send false, repeated and reflected messages during a payment, also in the name of another peer's channel."""
    _traffic(world, peer, random)
    yield
    peer.ignores = Message
    nonce = peer._nonce(fresh()).pubnonce
    false = (
        wire.UpdateFulfillHtlc(peer.id, random.randrange(4), fresh()),
        wire.UpdateFailHtlc(peer.id, random.randrange(4), random.randbytes(300)),
        wire.UpdateAddHtlc(
            peer.id, random.randrange(2), random.choice((0, 10**18)), fresh(), 2**31, bytes(1366)
        ),
        wire.UpdateFee(peer.id, 2**32 - 1),
        wire.CommitmentSigned(peer.id, htlc_signatures=(), psig_with_nonce=(fresh(), nonce)),
        wire.RevokeAndAck(peer.id, fresh(), peer.node_id, peer._next_nonce()),
        wire.ChannelReestablish(peer.id, 1_000, 999, fresh(), peer.node_id, peer._next_nonce()),
        wire.Shutdown(peer.id, b"\x6a", nonce),
        wire.Error(peer.id, random.randbytes(100)),
    )
    for _ in range(random.randint(2, 6)):
        if random.random() < 0.3:
            world.call(peer)
            del peer.outbox[: random.randrange(2)]
        channel_id = random.choice((peer.id, peer.id, bytes(32), world.honest.id))
        peer.outbox.append(replace(random.choice((*false, *peer.heard[-3:])), channel_id=channel_id))
        yield


def reconnect(world, peer, random):
    """End the connection again and again during a payment."""
    _traffic(world, peer, random)
    for _ in range(random.randint(1, 5)):
        yield
        world.call(peer)


def close_revoked(world, peer, random):
    """Publish a revoked commitment during a payment, and go on as if nothing had happened."""
    revoked = random.choice(peer.commitments[:-1])
    _traffic(world, peer, random)
    yield
    world.outside.revoked.add(revoked.txid())
    world.mine(0, revoked)


MISDEEDS = {
    time_failure: 3,
    fail_payments: 1,
    update_fees: 3,
    fill_channel: 1,
    probe: 1,
    fall_silent: 1,
    send_garbage: 2,
    reconnect: 2,
    close_revoked: 2,
}
"""Each with its weight. `fill_all_channels` needs a world of its own."""
