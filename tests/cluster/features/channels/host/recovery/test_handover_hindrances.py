# tier: all
"""A change of members meets a slow member, a sleeper, a revoked commitment, and a change of the host."""

import pytest
from msgspec.structs import replace
from worlds.channel_changes import MORE, Changing, dealt
from worlds.channel_hosts import Hosts
from worlds.channel_members import HOST, OTHER
from worlds.members import DAY_MS

from cluster.features.channels.protocol.clients.host_requests import NameHost, SetAddress
from cluster.features.channels.protocol.members.handover import PastPage
from cluster.protocol.members.nodes import Exit
from lightning.views import Ending

pytestmark = MORE


def test_an_old_member_that_drips_its_pages_does_not_delay_the_new_members():
    cluster, asked_ms = dealt(), {}
    hostile, old = cluster.seats["node0"].identity, cluster.group

    def drip(member, order, reply):
        if member or not isinstance(reply, PastPage):
            return reply
        if cluster.now.monotonic_ms - asked_ms.setdefault(order.start, cluster.now.monotonic_ms) < 12_000:
            return None
        page = replace(reply, end=reply.start + 1, outputs=())
        return replace(page, signature=hostile.sign(page.message(old, cluster.state.epoch)))

    cluster.tamper = drip
    cluster.wait(lambda: asked_ms)
    assert cluster.channel.theirs[0].number >= 4
    assert cluster.run(lambda: cluster.state.retiring is None, ms=20_000)
    assert not cluster.channel.must_close


def test_an_old_member_that_repeats_anothers_pages_does_not_cut_off_a_slow_honest_one():
    cluster, others, asked_ms = dealt(), {}, {}
    slow, old = cluster.seats["node2"].identity, cluster.group

    def answer(member, order, reply):
        if not isinstance(reply, PastPage):
            return reply
        if member == 1:
            return others.setdefault(order.start, reply)
        if member == 0:
            return others.get(order.start)
        # As with a long history on a slow disk: a page takes eight seconds, and there are several.
        if cluster.now.monotonic_ms - asked_ms.setdefault(order.start, cluster.now.monotonic_ms) < 8_000:
            return None
        del asked_ms[order.start]
        outputs = tuple(each for each in reply.outputs if each[0] == reply.start)
        page = replace(reply, end=reply.start + 1, outputs=outputs)
        return replace(page, signature=slow.sign(page.message(old, cluster.state.epoch)))

    cluster.tamper = lambda member, *rest: answer(member, *rest) if member < 3 else rest[1]
    cluster.wait(lambda: cluster.state.retiring is not None)
    assert cluster.run(lambda: cluster.state.retiring is None, ms=70_000)


@pytest.mark.parametrize("wakes", [True, False])
def test_the_host_waits_a_while_for_a_sleeper_whose_vouch_keeps_the_channel_open(wakes):
    cluster = dealt()
    cluster.stop(HOST)
    cluster.settle(3_000)
    certified = cluster.withhold()
    assert cluster.exit_openings("node0")
    cluster.stop("node3")
    cluster.show(certified, "node0", "node1", "node2", "new")
    cluster.restart(HOST)
    cluster.settle(40_000)
    assert cluster.state.retiring is not None
    if wakes:
        cluster.restart("node3")
    cluster.wait(lambda: cluster.state.retiring is None)
    assert cluster.channel.must_close != wakes


def test_a_newcomer_finds_and_signs_justice_for_an_htlc_from_before_its_time():
    cluster = Changing(3, 4).accept()
    invoice, _ = cluster.peer_invoice(9_000_000)
    cluster.peer.network.is_holding = True
    order = cluster.order(invoice)
    with pytest.raises(AssertionError):
        cluster.settle_orders(order, ms=1)
    cluster.wait(lambda: cluster.peer.network.held)
    revoked = cluster.peer.commitment_tx()
    cluster.peer.release()
    cluster.settle_orders(order)
    cluster.wait(lambda: cluster.peer.is_quiet)
    cluster.replace("node3")
    for name in ("node3", "node0"):
        cluster.stop(name)
    cluster.blocks.offer(revoked)
    cluster.mine()
    claiming = cluster.member("new").claiming
    assert {"justice", "htlc-justice"} <= {claim.kind for claim in claiming.report(cluster.now).claims}
    cluster.wait(lambda: len(cluster.blocks.mempool) == 3)
    cluster.mine()
    view = claiming.view(cluster.channel_id)
    assert (view.ending, view.waiting_sats) == (Ending.REVOKED, 0) and view.returned_sats > 980_000


class Moving(Changing, Hosts):
    """Both the members and the host can change."""

    def perform(self, name, step):
        Hosts.perform(self, name, step)
        if name == self.host and self.is_built and self.running_host(name):
            self.group = self.hosted().parts.group

    def with_used_channel(self):
        self.accept().exchange()
        self.settle(6_000)
        self.shelves[OTHER] |= self.books
        return self

    def is_paid_with_newcomer(self):
        self.wait(lambda: self.state.epoch and self.state.retiring is None)
        for name in ("node3", "node0"):
            self.stop(name)
        self.settle(16_000)
        self.about_host(SetAddress(self.channel_id, "peer.example:9735"))
        self.wait(lambda: self.connection and self.peer.is_live)
        return isinstance(self.be_paid(self.invoice(7_000_000))[0], bytes)

    def name_host(self, name):
        owners, asked = self.node_names[:3], self.about_host(NameHost(self.change_to(name)), name).asked
        assert self.run(lambda: all(asked in self.member(owner).hosts.waiting(0) for owner in owners))
        Hosts.approve(self, name, *owners)
        self.host = name
        self.wait(lambda: self.hosted().succession.term.has_begun)


@pytest.mark.parametrize("is_handed_over", [False, True])
def test_a_new_host_finishes_the_change_of_members_that_the_old_one_began(is_handed_over):
    cluster = Moving(3, 4).with_used_channel().deal("node3")
    if is_handed_over:
        cluster.show(cluster.withhold(), *cluster.node_names)
    else:
        cluster.stop(HOST)
    cluster.name_host(OTHER)
    assert cluster.is_paid_with_newcomer()


def test_the_device_of_the_host_and_of_a_member_is_lost_and_replaced():
    cluster = Moving(3, 4).with_used_channel()
    for name in (HOST, "node3"):
        cluster.stop(name)
    new, removed = cluster.new_node("new", replaces="node3"), cluster.edits(removed=(HOST,))
    edits = cluster.node_edits("node0", new, others=removed, node3=Exit.LOST)
    proposal_id = cluster.propose_members("node0", edits)
    cluster.vote(proposal_id, "node1", "node2")
    cluster.advance(15 * DAY_MS)
    assert cluster.run(lambda: cluster.roster_store(OTHER).linked(proposal_id))
    cluster.admit_node("new", source=OTHER)
    cluster.name_host(OTHER)
    assert cluster.is_paid_with_newcomer()
