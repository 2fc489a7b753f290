"""A spare that is off blocks nothing."""

from worlds.absences import come_back
from worlds.policed import FRIENDS, PolicedWorld
from worlds.spends import payment

from cluster.admin.signing.request_details import approvals_at_node
from cluster.signer.node.owner_commands import Answer


def without_spare():
    world = PolicedWorld(FRIENDS.replace("then: approve", "then: ask"))
    world.wallet = world.make_wallet()
    world.stop("node2")
    return world


def ask(world, label):
    view = world.request(world.wallet, payment(world.wallet, label=label))
    world.run(ms=3_000)
    return view


def is_paid(world):
    view = ask(world, "next")
    for name in ("node0", "node1"):
        world.answer(name, Answer(view.subject.request_id, True))
    return world.run(lambda: view.final is not None, ms=1_000)


def test_a_withdrawal_is_confirmed_only_by_the_nodes_that_run_and_delays_no_payment():
    world = without_spare()
    ids = [ask(world, "first").subject.request_id]
    withdrawals, step = world.client.send_closes(world.wallet.wallet_id, ids, world.now, world.entropy())
    assert not withdrawals.confirming_nodes()
    world.perform("client", step)
    assert world.run(lambda: not withdrawals.awaited, ms=1_000)
    assert is_paid(world)
    assert set(map(world.roster.name_of, withdrawals.confirming_nodes())) == {"node0", "node1"}
    come_back(world, "node2")
    assert len(withdrawals.confirming_nodes()) == 3


def test_a_refusal_is_confirmed_only_by_the_nodes_that_run_and_delays_no_payment():
    world = without_spare()
    request_id = ask(world, "first").subject.request_id
    world.answer("node0", Answer(request_id, False))
    assert is_paid(world)
    node = world.node("node0")
    approvals = approvals_at_node(node, node.ticket(request_id), world.now.wall_ms)
    assert (approvals.refusal_confirmed, approvals.refusal_unconfirmed) == (["node1"], ["node2"])
