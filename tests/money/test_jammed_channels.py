# tier: all
"""The wallet service's payments that can only use a jammed channel hold up none through another."""

import pytest
from msgspec.structs import replace
from worlds.channel_client import Hosted, Purse, lay_down
from worlds.many_peers import Many

from assent._client.channels.news_line import news_line
from assent._client.payments.results.listing import find_payment
from assent.service.channels import ChannelWorker
from cluster.features.channels.host.paying import arrivals, lines
from cluster.features.channels.protocol.clients.payments import AskNeeds


class TwoPeers(Hosted, Many):
    def __init__(self):
        super().__init__(2, 3)
        self.honest = self.add_peer()
        self.use(type(self.honest)(self.network))


@pytest.fixture
def purse(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr("assent._client.channels.payments.requests._MOST_ACTIVE", 40)
    purse = Purse(lay_down(tmp_path, monkeypatch, TwoPeers), tmp_path, monkeypatch, capsys)
    purse.hostile = purse.cluster.peer
    return purse


def queue(purse, peer, count):
    """Submit payments to a peer, and return their preimages."""
    purse.cluster.use(peer)
    invoices = dict(purse.cluster.peer_invoice(1_000) for _ in range(count))
    purse.queue({preimage.hex(): invoice for invoice, preimage in invoices.items()})
    return set(invoices.values())


def watch(purse):
    """Return the host's newest news of each request, which fills as the service runs."""
    told = {}
    purse.cluster.lie = lambda news: told.update({it.id: it for it in news.payments}) or news
    return told


def are_paid(told, preimages):
    return lambda wallet: preimages <= {it.preimage for it in told.values()}


def test_a_payment_passes_the_queue_for_a_jammed_channel_which_is_paid_later(purse):
    purse.hostile.network.is_holding, told = True, watch(purse)
    purse.serve(are_paid(told, queue(purse, purse.cluster.honest, 1)))
    stuck = queue(purse, purse.hostile, 200)
    purse.serve(are_paid(told, queue(purse, purse.cluster.honest, 1)), ms=6_000)
    assert len(told) <= 122

    def is_all_paid(wallet):
        if purse.rounds > 20 and purse.hostile.network.is_holding:
            purse.hostile.network.is_holding = False
            purse.hostile.release()
        return are_paid(told, stuck)(wallet)

    purse.serve(is_all_paid)


def test_failures_in_one_channel_do_not_use_up_those_of_the_client(purse, monkeypatch):
    monkeypatch.setattr("assent._client.channels.payments.requests._MOST_ACTIVE", 2)
    for module in (arrivals, lines):
        monkeypatch.setattr(module, "MAX_FAILURES", 4)
    told = watch(purse)
    queue(purse, purse.hostile, 20)
    purse.hostile.network.invoices.clear()
    purse.serve(are_paid(told, queue(purse, purse.cluster.honest, 1)))
    assert len(told) <= 7


def test_a_payment_that_gains_another_route_leaves_the_queue_of_a_jammed_channel(purse, monkeypatch):
    monkeypatch.setattr("assent._client.channels.payments.requests._MOST_ACTIVE", 1)
    told, jam, answers = {}, b"j" * 32, []

    def jammed_at_first(news):
        told.update({it.id: it for it in news.payments})
        answers.extend(news.needs)
        return replace(news, jammed=(jam,), needs=(jam,) * 9 if len(answers) == 1 else news.needs)

    purse.cluster.lie = jammed_at_first
    purse.serve(are_paid(told, queue(purse, purse.cluster.honest, 2)))
    assert len(answers) == 2


def test_a_host_that_falls_silent_during_a_jam_is_named(purse):
    def silent_once_asked(news):
        if news.needs:
            purse.cluster.lie = lambda news: None
            return None
        return replace(news, jammed=(b"j" * 32,))

    purse.cluster.use(purse.cluster.honest)
    purse.queue({"a": purse.cluster.peer_invoice(1_000)[0]})
    purse.cluster.lie, later = silent_once_asked, [{"b": purse.cluster.peer_invoice(1_000)[0]}]

    def is_named(wallet):
        if later and find_payment(wallet, "a").status == "confirmed":
            purse.queue(later.pop())
        return not later and "does not answer" in find_payment(wallet, "b").explanation

    purse.serve(is_named, ms=45_000)


def test_the_service_does_not_rest_while_it_repeats_a_question_about_a_jam(purse):
    with purse.opened() as (client, wallet), news_line(client, wallet.known.wallet) as line:
        payments = ChannelWorker(client, wallet, line)._payments
        assert not payments.has_calls
        payments._jams._call = line.send(AskNeeds(()))  # its payments have expired since
        assert payments.has_calls is True
        purse.cluster.run(ms=11_000)
        payments.step([])
        assert not payments.has_calls
