"""Fill a member's disk before a deadline, so that it cannot store its exit or its justice."""

from types import SimpleNamespace

import pytest
from worlds.channel_fellows import MSAT, PUSH_SATS, Unhosted
from worlds.channel_members import HOST
from worlds.hidden_close import Hiding
from worlds.paying_host import Payers

from assent._client.channels.status.health import health_of
from assent._client.channels.totals import totals_of
from cluster.features.channels.admin.facts import channel_wallets
from cluster.features.channels.host.forwarding import probes
from cluster.features.channels.process.member_process import RESERVE_VARIABLE, DiskWatch
from cluster.features.channels.protocol.clients.abilities import abilities_of
from cluster.features.channels.protocol.members.orders import Opening, Propose, ShowRevocation
from cluster.features.channels.protocol.members.payment_orders import AskPreimage
from cluster.features.channels.signer.storing.disk import Disk
from lightning.bolt3.commitment import is_marked
from lightning.htlc_deadlines import GRACE_BLOCKS
from lightning.log import receiving
from lightning.revocation import STATE_OLD
from lightning.values import Refusal
from lightning.views import Ending
from tests.cluster.features.channels.signer.test_member_revocations import World, exit_order, proof_of

EXHAUSTED, FULL, LOW, ROOMY = Disk(511), Disk(1_023), Disk(2_047), Disk(2_048)


@pytest.fixture(autouse=True)
def no_pacing(monkeypatch):
    monkeypatch.setattr(probes, "PACE_MS", 0)


def measure(world, disk, *names):
    for name in names:
        world.member(name).membership.disk = disk
    world.run(ms=6_000)


def stored_bytes(world, name):
    return sum(len(record.content) for record in world.seats[name].disk if record.kind.startswith("channel"))


def own_health(world, name):
    [wallet] = channel_wallets(world.node(name), world.node(name).judge, world.now)
    return wallet.health


def own_findings(world, name):
    return {finding.code: finding for finding in reversed(own_health(world, name).findings)}


def client_findings(world):
    return {it.code: it for it in health_of(world.wallet, world.roster, world.status(), None).findings}


@pytest.mark.parametrize("has_rule", [True, False])
def test_a_host_cannot_fill_the_disk_that_an_exit_needs(monkeypatch, has_rule):
    """The reserve stands for 10 kB here. Member 2 is hostile, so the exit at the HTLC's deadline needs member 3."""
    world = Payers(3, 4)
    if not has_rule:
        monkeypatch.setattr(Disk, "is_full", False)
    measure(world, FULL, "node3")
    end_bytes = stored_bytes(world, "node3") + 10_000
    for _ in range(3):
        world.exchange(*[5_000_000] * 5)
    world.network.is_holding = True
    world.send_orders(world.ordered())
    world.wait(lambda: world.network.held)
    world.run(ms=8_000)
    world.stop("node2")
    if stored_bytes(world, "node3") > end_bytes:
        world.stop("node3")
    world.mine(world.state.payments[0].parts[0].expiry + GRACE_BLOCKS - world.blocks.tip)
    assert world.run(lambda: any(map(is_marked, world.blocks.mempool.values())), ms=15_000) == has_rule
    if has_rule:
        assert stored_bytes(world, "node3") < end_bytes
        world.restart("node3")
        membership = world.member("node3").membership
        assert membership.opened(world.channel_id) and membership.state.payments


def test_a_full_member_follows_in_memory_and_stores_what_justice_needs():
    world = Payers(3, 4)
    measure(world, FULL, "node3")
    membership, before = world.member("node3").membership, stored_bytes(world, "node3")
    last = membership.promises.last
    world.exchange()
    revoked = world.peer.commitment_tx()
    world.exchange()
    world.wait(lambda: membership.state == world.state)
    assert membership.promises.last is last and stored_bytes(world, "node3") == before
    world.stop("node2")
    world.blocks.offer(revoked)
    world.mine()
    world.wait(lambda: len(world.blocks.mempool) == 2)
    world.stop(HOST)
    world.restart("node3")
    assert world.member("node3").claiming.view(world.channel_id).ending is Ending.REVOKED


@pytest.mark.parametrize("is_restarted", [False, True])
def test_it_takes_part_again_once_it_has_room(is_restarted):
    world = Payers(3, 4)
    measure(world, FULL, "node3")
    assert world.settle_orders(world.ordered())[0].preimage
    world.wait(lambda: world.member("node3").membership.state == world.state)
    world.restart("node3") if is_restarted else measure(world, ROOMY, "node3")
    world.wait(lambda: 3 in world.hosted().parts.members.awake())
    world.stop("node0")
    assert world.settle_orders(world.ordered())[0].preimage
    world.restart("node3")
    world.wait(lambda: world.member("node3").membership.is_ready)
    assert not world.state.returns


def test_a_state_that_is_only_in_memory_states_no_failure():
    world = Hiding(3, 4)
    measure(world, FULL, "node3")
    world.member("node0").claiming.is_behind = True
    world.revoke()
    assert not world.has_failed(ms=12_000) and world.member("node3").membership.is_unstored
    measure(world, ROOMY, "node3")
    assert world.has_failed()


def test_nothing_is_paid_or_accepted_unless_w_members_have_room():
    world = Payers(3, 4)
    invoice = world.invoice(5_000_000)
    measure(world, LOW, "node3")
    assert own_findings(world, "node3")["channel-disk-low"].severity == "warning"
    assert "node3" in client_findings(world)["channel-disk-low"].text
    assert world.settle_orders(world.ordered())[0].preimage
    measure(world, LOW, "node2")
    assert world.failure(world.ordered()).tag == "channel-disk-low"
    assert not isinstance(world.be_paid(invoice)[0], bytes)
    [ability] = abilities_of(world.status(), 3).values()
    assert (
        ability.sendable_msat == ability.receivable_msat == 0 and "node2, node3" in ability.hindrances[0].do
    )
    measure(world, ROOMY, "node2", "node3")
    assert isinstance(world.be_paid(invoice)[0], bytes) and "channel-disk-low" not in client_findings(world)


def test_a_full_member_is_not_called_asleep():
    world = Payers()
    measure(world, FULL, "node2")
    for _ in range(2):
        [warning] = totals_of(world.status(), 3).warnings
        assert warning.code == "disk-low" and "free space on node2" in warning.message
        world.run(ms=20_000)
    assert world.shown().trouble.tag == "channel-disk-low"
    assert health_of(world.wallet, world.roster, world.status(), None).spare_for_updates == -1
    world.stop("node1")
    world.run(ms=20_000)
    assert totals_of(world.status(), 3).warnings[0].code == "members-asleep"


def test_members_hear_of_each_others_disks():
    world = Unhosted(2, 3).accept()
    world.listen("node0")
    measure(world, FULL, "node2")
    assert "node2" in own_findings(world, "node0")["channel-disk-low"].text
    assert [own_health(world, name).spare_for_updates for name in ("node0", "node2")] == [-1, -1]
    measure(world, ROOMY, "node2")
    assert "channel-disk-low" not in own_findings(world, "node0")


def test_members_hear_at_once_that_one_is_ready_again(monkeypatch):
    world = Unhosted(2, 3).accept()
    with monkeypatch.context() as patch:
        patch.setattr(world.member("node2").membership, "fault", lambda: Refusal("not-ready", "it starts"))
        world.listen("node0")
        world.wait(lambda: "channel-updates-stopped" in own_findings(world, "node0"))
        world.run(ms=6_000)
    world.run(ms=6_000)
    assert "channel-updates-stopped" not in own_findings(world, "node0")


def test_members_that_are_all_full_say_so_and_still_close_by_force():
    world = Payers()
    measure(world, FULL, *world.node_names)
    world.run(ms=15_000)
    assert own_findings(world, "node0")["channel-disk-low"].severity == "critical"
    assert "channel-exits-stopped" not in client_findings(world)
    assert "free space on node0" in world.shown().trouble.reason
    world.close(force=True)
    assert world.finish().view.returned_sats


@pytest.mark.parametrize(
    ("network", "setting", "reserve_mib"),
    [("mainnet", "", 1_024), ("mainnet", "1GB", 1_024), ("signet", "300", 300), ("regtest", "", 0)],
)
def test_the_process_measures_at_most_once_a_second(monkeypatch, tmp_path, network, setting, reserve_mib):
    usage = SimpleNamespace(total=2**40, free=2**30 - 1)
    monkeypatch.setattr("shutil.disk_usage", lambda path: usage)
    monkeypatch.setenv(RESERVE_VARIABLE, setting)
    watch = DiskWatch(SimpleNamespace(path=tmp_path, reusable_bytes=int), network)
    assert watch.look(5.0) == Disk(1_023, reserve_mib)
    usage.free = 2**31
    assert [watch.look(now_s).free_mib for now_s in (5.5, 6.0)] == [1_023, 2_048]


def withheld(disk):
    """Return a cluster whose host has the openings of members 0 and 1, and of 2, which is hostile."""
    world = Unhosted(3, 4).accept()
    measure(world, disk, "node3")
    world.peer.pay(world.invoice(MSAT).invoice, world.blocks.tip + 147)
    order = world.take_over(lambda order: isinstance(order, AskPreimage))
    for name in ("node0", "node1"):
        assert isinstance(world.command(name, world.newest, order), Opening)
    world.stop("node2")
    return world, order


def learn(world, order):
    world.listen("node0")
    claimings = [world.member(name).claiming for name in ("node0", "node1", "node3")]
    world.wait(lambda: all(each.has_preimage(order.payment_hash) for each in claimings), ms=40_000)


def test_a_full_member_opens_only_after_its_fellows_and_stores_the_state_beneath():
    world, order = withheld(FULL)
    assert not isinstance(world.command("node3", world.newest, order), Opening)
    learn(world, order)
    world.stop("node0")
    world.restart("node3")
    membership = world.member("node3").membership
    assert membership.preimages_opened and membership.state.accepted_for(order.payment_hash)


@pytest.mark.parametrize("has_rule", [True, False])
def test_openings_and_preimages_leave_half_of_the_reserve(monkeypatch, has_rule):
    if not has_rule:
        monkeypatch.setattr(Disk, "is_exhausted", False)
    world, order = withheld(EXHAUSTED)
    disk = world.seats["node3"].disk
    before = len(disk)
    learn(world, order)
    assert any(it.kind.startswith("channel") and "address" not in it.kind for it in disk[before:]) != has_rule
    world.stop("node0")
    measure(world, ROOMY, "node3")
    world.restart("node3")
    member = world.member("node3")
    assert member.membership.preimages_opened and member.claiming.has_preimage(order.payment_hash)


def test_the_htlc_is_claimed_although_a_restart_has_lost_what_was_in_memory():
    world, order = withheld(EXHAUSTED)
    learn(world, order)
    world.restart("node3")
    measure(world, EXHAUSTED, "node3")
    before_sats = world.balance_sats()
    world.mine(147 - receiving.EXIT_BLOCKS)
    world.confirms()
    world.confirms()
    world.sweep(2)
    assert world.balance_sats() - before_sats > PUSH_SATS + MSAT // 1_000 - 4_000


def test_of_endless_proofs_only_the_two_that_bar_an_exit_are_stored():
    world = World().open()
    member = world.members[0]
    member.member.membership.disk, before = EXHAUSTED, len(member.seat.disk)
    for number in range(6):
        member.ask(ShowRevocation(proof_of(world, number)))
    assert len(member.seat.disk) == before + 2
    assert member.member.membership.revocations[world.channel.id].number == 5


@pytest.mark.parametrize("is_state_stored_later", [False, True])
def test_a_proof_shown_on_a_state_in_memory_bars_the_exit_after_a_restart(is_state_stored_later):
    world = World(3, 4).open()
    member, world.everyone = world.members[3], (0, 1, 2)
    member.member.membership.disk = EXHAUSTED
    for _ in range(2):
        world.be_offered(world.invoice())
    member.catch_up(world.state, world.certificate)
    for number in range(world.channel.ours[-1].number + 1):
        member.ask(ShowRevocation(proof_of(world, number)))
    if is_state_stored_later:
        assert member.refusal(exit_order(world)) == STATE_OLD
    member.restart()
    assert member.refusal(exit_order(world)) == STATE_OLD


def test_a_proof_bars_the_exit_of_an_acknowledged_commitment_after_a_restart():
    world = World().open()
    member = world.members[0]
    member.ask(Propose(world.entry(world.take())))
    member.member.membership.disk = EXHAUSTED
    for number in (0, 1):
        member.ask(ShowRevocation(proof_of(world, number)))
    member.restart()
    assert member.refusal(exit_order(world)) == STATE_OLD
