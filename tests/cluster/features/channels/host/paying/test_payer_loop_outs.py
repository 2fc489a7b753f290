# tier: all
"""The host pays a loop out through the named channel, and carries its proof to members of every kind."""

from msgspec.structs import replace
from worlds.channel_changes import dealt
from worlds.lending_members import debts_at, lending, terms_of, transactions
from worlds.many_peers import Many
from worlds.nested import fresh
from worlds.node_logs import requests_of
from worlds.oracle_members import ORACLES, SMALL, OracleCluster, chain_section
from worlds.paying_host import Payers

from cluster.features.channels.protocol.clients.payments import PayTrouble
from cluster.features.channels.protocol.members.loop_returns import ShowReturn, takers
from cluster.signer.judge.profiles import Texts
from lightning.preimages import hash_of
from policy.judging.lightning.channel_tags import LOOP_OPEN, LOOP_RETURNED

OWED = 50_000


def allow(world, name, more="", **changes):
    node, wallet_id, now_ms = world.node(name), world.wallet.wallet_id, world.now.wall_ms
    texts = Texts(lending(provider=world.peer.node_id, **changes) + more)
    entry = node.policies.profiles.entry_of(texts, wallet_id, at_ms=now_ms, policy_ms=now_ms)
    world.perform(name, node.visited(lambda turn: turn.store(entry, wallet_id), world.now, world.entropy()))


def loop_out(world, depth=6):
    (invoice, preimage), terms = world.peer_invoice(1_000 * (OWED + 700)), terms_of(OWED, world.blocks.tip)
    assert world.pay_invoice(invoice, loop=terms).preimage, world.payments
    lockup, claim = transactions(world.wallet, terms, hash_of(preimage))
    for tx, blocks in ((lockup, 1), (claim, depth)):
        world.blocks.offer(tx)
        world.mine(blocks)
    return ShowReturn(hash_of(preimage), lockup.to_bytes(), claim.to_bytes())


def shown(world, proof):
    news = world.ask_news(proof)
    return takers(world.group, proof, news.returned), news.unreturned


def test_the_client_learns_who_has_taken_the_proof_and_who_has_not():
    world = Payers()
    for name in world.node_names:
        allow(world, name)
    proof = loop_out(world)
    again = world.order(world.peer_invoice(1_000 * (OWED + 700))[0], loop=terms_of(OWED, world.blocks.tip))
    assert not world.settle_orders(again)[0].sent_msat
    assert f"assent policy explain {LOOP_OPEN}" in world.payments[again[0]].trouble.reason
    took, why = shown(world, replace(proof, lockup=proof.claim))
    assert (took, why.tag) == (set(), LOOP_RETURNED)
    world.stop("node1")
    took, why = shown(world, proof)
    assert len(took) == 2 and why.reason.endswith("(node1)")
    world.restart("node1")
    world.run(ms=20_000)
    assert shown(world, proof) == ({0, 1, 2}, None)
    loop_out(world)


def test_a_loop_out_that_one_member_refuses_leaves_no_debt_at_the_others():
    world = Payers()
    for name in world.node_names:
        allow(world, name, fees=1 if name == "node2" else 30_000)
    order = world.order(world.peer_invoice(1_000 * (OWED + 700))[0], loop=terms_of(OWED, world.blocks.tip))
    assert not world.settle_orders(order)[0].sent_msat
    world.run(ms=5_000)
    assert not any(debts_at(world, name).owed_sats for name in world.node_names)


def test_the_host_uses_only_the_channel_that_the_order_names():
    world = Many(2, 3)
    world.accept()
    first, other = world.peer, world.add_peer()
    elsewhere = world.channel_id
    world.use(first)
    for channel, tag in ((elsewhere, PayTrouble.NO_ROUTE), (fresh(), PayTrouble.NO_CHANNEL)):
        order = world.order(world.peer_invoice(5_000_000)[0], channel=channel)
        assert not world.settle_orders(order)[0].sent_msat
        assert world.payments[order[0]].trouble.tag == tag
    world.use(other)
    assert world.pay_invoice(world.peer_invoice(5_000_000)[0], channel=elsewhere).preimage


def test_a_member_that_watches_by_oracles_lends_and_takes_the_proof_at_six_blocks(tmp_path):
    world = OracleCluster(tmp_path)
    try:
        world.accept()
        for name in world.node_names:
            allow(world, name, chain_section(ORACLES, 2, "filters") * (name == SMALL))
        world.sync()
        proof = loop_out(world, depth=5)
        for owed in (OWED, 0):
            world.sync()
            assert len(shown(world, proof)[0]) == (0 if owed else 3)
            assert debts_at(world, SMALL).owed_sats == owed
            world.mine()
        logged = requests_of(world, tmp_path, SMALL, with_backup=False)[-1]
        assert (logged.kind, logged.outcome) == ("loop-out", "settled")
    finally:
        world.end()


def test_a_new_member_lends_only_after_its_policy_forgives():
    world = dealt().resume()
    for name in world.members_now():
        allow(world, name)
        assert debts_at(world, name).is_incomplete == (name == "new")
    proof = loop_out(world)
    assert not debts_at(world, "new").owed_sats and len(shown(world, proof)[0]) == 4
    world.run(ms=60_000)
    allow(world, "new", forgiven_ms=world.now.wall_ms)
    loop_out(world)
    assert debts_at(world, "new").owed_sats == OWED
