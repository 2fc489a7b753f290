"""A client with a channel wallet beside its savings, and a host whose answers a test sets."""

from __future__ import annotations

from functools import cache

from msgspec.structs import replace
from worlds import channel_log
from worlds.channels import NODE_KEY
from worlds.homely import Home

from cluster.features.channels.protocol.clients.payments import (
    AskQuote,
    InvoiceNews,
    News,
    PaymentRequest,
    Quote,
)
from cluster.features.channels.protocol.clients.receivable import Shortfall
from cluster.features.channels.protocol.clients.requests import HostedChannel, Status
from cluster.features.channels.protocol.group import group_of
from cluster.features.channels.protocol.members.orders import Refused
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.requests.service.channel_results import ChannelPhase
from cluster.protocol.wallets.channel_wallet import Fitness, spec_for_channels
from cluster.protocol.wallets.wallet import Wallet
from lightning.invoices import InvoiceTerms, write_invoice
from lightning.log.certificates import certificate_of, sign_ack
from lightning.log.steps import Entry
from lightning.values import decode, encode
from lightning.views import ChannelView

HOSTILE = '<img src=x onerror="window.ran=1">”\u202e{text}\x1b[2J' + "x" * 150


def add_channel_wallet(home: Home) -> Wallet:
    """Make the channel wallet `channels` of the first three nodes that are no phone."""
    world = home.world
    names = [name for name in world.node_names if len(world.node_names) == 3 or name != "node1"]
    members, charter = {world.seats[name].identity.public for name in names}, world.charter(1, "channels")
    charter = replace(
        charter,
        spec=spec_for_channels(charter.spec, 1, world.roster.coordinators[0].identity),
        members=tuple(member for member in charter.members if member.identity in members),
    )
    for name in names:
        world.node(name).keygen.fitness = lambda: Fitness(stays_on=True, has_anchor=True, has_backend=True)
    world.charter = lambda *_: charter
    return world.make_wallet()


@cache
def _state():
    return channel_log.World(2, 3).open().state


class ScriptedHost:
    """Answers every call with `status`, or not at all if that is None. It starts with one open channel."""

    def __init__(self, home: Home, wallet: Wallet, patch) -> None:
        group, state, entry = group_of(wallet), _state(), Entry(_state().height, None, ())
        signers = {seat.identity.public: seat.identity.sign for seat in home.world.seats.values()}
        acks = [
            sign_ack(group, entry, state, i, bytes(32), (), signers[m]) for i, m in enumerate(group.members)
        ]
        [channel] = state.channels
        self.id, self.peer, self.calls = channel.id.hex(), channel.proposal.peer.hex(), 0
        self.hosted = HostedChannel(
            channel.id, channel.proposal.peer, 1, we_fund=False, phase=ChannelPhase.OPEN, address=HOSTILE,
            is_connected=True,
            view=ChannelView(channel.id, funding_height=101), trouble=Refused("peer-error", HOSTILE),
        )  # fmt: skip
        self.status = Status(
            channel.proposal.peer, state, certificate_of(group, entry, state, acks), tip=110, awake=(0, 2),
            channels=(self.hosted,),
        )  # fmt: skip
        # In the other order, a first import of news_line would keep the patched function for good.
        patch.setattr("assent._client.channels.news_line.run_call", self._answer)
        patch.setattr("assent._client.channels.host_link.run_call", self._answer)
        self.refusal = None

    def recover(self) -> None:
        """Show all members awake and the channel working, so that it can receive."""
        self.status = replace(self.status, awake=(0, 1, 2), channels=(replace(self.hosted, trouble=None),))

    def _answer(self, _connection, call, *_) -> None:
        self.calls += 1
        if self.status is not None:
            answer = self._news(call.payload) if call.kind is Kind.CHANNEL_PAYMENTS else self.status
            call.replies[call.coordinators[0]] = encode(answer)

    def _news(self, payload) -> News:
        """Quote a fee of 1,002 msat or sign invoices, unless `refusal` is set."""
        asks, news = (
            decode(payload, PaymentRequest).asks,
            News(self.status.state.height, 110, refused=self.refusal),
        )
        if self.refusal is not None:
            return news
        if isinstance(asks, AskQuote):
            return replace(news, quote=Quote(1_002, 1, 144))
        if asks.must_be_payable and len(self.status.awake) < 3:
            refused = Refused(Shortfall.NOTHING, "too few members are awake")
            return replace(
                news, invoices=tuple(InvoiceNews(it, refused=refused) for it in asks.must_be_payable)
            )
        terms = [
            InvoiceTerms(new.lock.msat, new.lock.payment_hash, bytes(32), new.made_s, new.life_s, new.note)
            for new in asks.invoices
        ]
        signed = (
            InvoiceNews(new.lock.payment_hash, write_invoice(NODE_KEY, "regtest", each))
            for new, each in zip(asks.invoices, terms, strict=True)
        )
        return replace(news, invoices=tuple(signed))
