"""Neither rival entries nor a wrong clock keeps t honest members from signing a claim."""

from msgspec.structs import replace
from worlds.channel_fellows import Unhosted
from worlds.channel_members import HOST
from worlds.nested import fresh

from cluster.features.channels.protocol.members.exits import complete_exit
from cluster.features.channels.protocol.members.orders import Acked, AskExit, Propose, Publish
from cluster.protocol.machine.step import Now
from curve import Point, schnorr_sign
from lightning.bolt3 import scripts
from lightning.bolt3.tx import Tx
from lightning.htlc_deadlines import GRACE_BLOCKS
from lightning.log import validator
from lightning.log.sessions import our_commitment
from lightning.log.steps import Take
from lightning.views import ClaimKind

HONEST, HOSTILE = ("node0", "node1"), "node2"


def overdue(cluster, htlc):
    """Leave the two honest members alone with an HTLC that forces an exit."""
    for name in (HOST, HOSTILE):
        cluster.stop(name)
    cluster.mine_to(htlc.expiry + GRACE_BLOCKS)


def signed_again(cluster, entry):
    """Return the entry with other valid signatures of the peer for the HTLCs of the commitment that it takes."""
    channel = validator.apply(cluster.group, cluster.newest.state, entry).channel(cluster.channel_id)
    built, base = our_commitment(channel, channel.ours[-1]), cluster.peer._secrets[4]
    key = base.add(scripts.factor(Point.from_bytes(built.point), base.point()))
    signatures = tuple(schnorr_sign(key, output.digest, fresh()) for output in built.htlcs)
    steps = (
        replace(step, offered=replace(step.offered, htlc_signatures=signatures))
        if isinstance(step, Take)
        else step
        for step in entry.steps
    )
    return replace(entry, steps=tuple(steps))


def test_members_that_hold_different_signatures_of_the_peer_sign_and_keep_one_second_level():
    cluster = Unhosted().accept()
    _, htlc = cluster.hold_payment()
    cluster.peer.add(5_000_000)
    entry = cluster.take_entry(Take)
    for name in HONEST:
        assert isinstance(cluster.command(name, Propose(signed_again(cluster, entry))), Acked)
    overdue(cluster, htlc)
    cluster.listen(*HONEST).confirms()
    assert cluster.broadcasts()
    cluster.run(ms=2_000)
    for name in HONEST:
        held = cluster.member(name).claiming.chain_work().held[cluster.channel_id]
        assert ClaimKind.HTLC_TIMEOUT in {each.kind for each in held}


def test_members_that_got_two_commitments_in_opposite_orders_pay_for_the_same():
    cluster = Unhosted().accept()
    _, htlc = cluster.hold_payment()
    cluster.peer.add(5_000_000)
    entry, signed = cluster.take_entry(Take), []
    cluster.mine_to(htlc.expiry + GRACE_BLOCKS)
    for shown in (None, entry):
        order = AskExit(cluster.channel_id, entry=shown)
        openings = {i: cluster.command(name, cluster.newest, order) for i, name in enumerate(HONEST)}
        signed.append(complete_exit(cluster.group, cluster.newest.state.channels[0], openings))
    for name, txs in zip(HONEST, (signed, signed[::-1]), strict=True):
        cluster.command(name, *(Publish(cluster.channel_id, tx) for tx in txs))
    assert len(set(signed)) == 2
    paid_for = {
        cluster.member(name).claiming.look().pricings(cluster.channel_id)[0].duty.source.spend.txid
        for name in HONEST
    }
    assert paid_for == {Tx.parse(signed[0]).txid()}


def test_a_member_with_a_wrong_clock_takes_part_in_an_exit():
    cluster = Unhosted().accept()
    _, htlc = cluster.hold_payment()
    overdue(cluster, htlc)
    slow_ms = {"node1": 600_000}
    cluster.clock = lambda name: Now(cluster.now.wall_ms - slow_ms.get(name, 0), cluster.now.monotonic_ms, 0)
    assert cluster.listen("node0").broadcasts()
