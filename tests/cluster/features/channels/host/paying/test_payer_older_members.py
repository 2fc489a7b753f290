"""Members of release 13 cannot read a blinded invoice, so they neither approve it nor state that it has lapsed."""

import pytest
from worlds.channel_members import HOST
from worlds.older_release import run_older
from worlds.paying_host import SMALL_MSAT, Payers

from cluster.features.channels.protocol.payments import PayTrouble, Progress
from cluster.features.channels.signer.payments import Payments
from lightning.values import Refusal

pytestmark = pytest.mark.slow


def run_13(world, *names):
    run_older(world, *names, revision=8)
    world.restart(HOST)
    world.wait(
        lambda: (
            world.hosted().parts.log.is_working
            and len(world.hosted().parts.members.reports()) == world.group.n
        )
    )
    world.wait(lambda: world.hosted().parts.channels[world.channel.id].takes_htlcs)


def with_an_older_member(patch, t, n):
    world, parse = Payers(t, n, rules=3), Payments._parse

    def parse_or_refuse(self, message):
        if self._membership is world.member("node0").membership:
            raise Refusal("invoice-form", "it has no payment secret")
        return parse(self, message)

    patch.setattr(Payments, "_parse", parse_or_refuse)
    run_13(world, "node0")
    return world, world.network.blinded_invoice(SMALL_MSAT, world.now_s)[0]


def test_w_newer_members_pay_without_it(monkeypatch):
    world, invoice = with_an_older_member(monkeypatch, 3, 4)
    assert world.quote(invoice).refuses_blinded is None
    world.reach(world.order(invoice, entries=0), Progress.LAPSED)
    assert world.pay_invoice(invoice).preimage


def test_clients_are_told_whom_to_upgrade_and_a_request_made_anyway_ends(monkeypatch):
    world, invoice = with_an_older_member(monkeypatch, 2, 3)
    news = world.quote(invoice)
    assert news.refused == news.refuses_blinded and news.refused.reason.endswith("upgrade node0")
    assert world.quote(world.peer_invoice(SMALL_MSAT)[0]).quote
    assert world.failure(world.order(invoice))
    world.send_orders(late := world.order(invoice, entries=0))
    world.run(ms=15_000)
    assert world.send_orders(late).payments[0].trouble.tag == PayTrouble.INVOICE
    monkeypatch.undo()
    run_13(world)
    world.reach(late, Progress.LAPSED)
    assert world.pay_invoice(invoice).preimage
    world.check_rest()
