"""A host for a `Pocket`: real members and a real log without sockets, and a few ways to misbehave or fail."""

from contextlib import nullcontext
from types import SimpleNamespace

from msgspec.structs import replace
from worlds import channel_log
from worlds.homely import PASS

from assent._client.session import ClientSession
from cluster.errors import PeerError
from cluster.features.channels.protocol.clients.host_requests import HostAsks
from cluster.features.channels.protocol.clients.requests import (
    BookPiece,
    CancelChannel,
    CloseChannel,
    FundChannel,
    HostedChannel,
    OpenChannel,
    PieceTaken,
    Request,
    Status,
)
from cluster.features.channels.protocol.members.orders import Refused
from cluster.protocol.requests.service.channel_results import ChannelPhase
from cluster.protocol.wallets.channel_wallet import ChannelSpec
from lightning.bolt3 import funding_script
from lightning.bolt3.tx import Tx
from lightning.dealing import Book
from lightning.log.steps import Drop, FactKind, Fund, Sign
from lightning.terms import Terms
from lightning.values import decode, encode
from lightning.views import ChannelView, Ending


class PaperHost:
    """Answers a client's channel commands at once. The pocket's ordinary wallet stands in for the channel wallet.

    `before` and `after` are called with each request. `proposed` changes the next proposal, and `lie` each status.
    """

    def __init__(self, pocket, patch):
        self.pocket, self.log = pocket, channel_log.World(2, 3)
        self.channels, self.asked, self.files, self.books = {}, [], {}, []
        self.before = self.after = lambda asks: None
        self.proposed, self.lie, self.refusal = {}, lambda status: status, None
        self.is_away = self.is_older = False
        roster = pocket.home.world.roster
        self.host, self.addressee = roster.coordinators[0], None
        client = SimpleNamespace(roster=roster, call_host=self._call, send_closes=self._unreachable)
        client.book = SimpleNamespace(hosts={})
        client.has_greeted = lambda coordinator: False  # it has no payments to be asked about
        client.greeters = set()
        line = SimpleNamespace(client=client, send=lambda step: None, wait=lambda until, timeout_s: until())
        line.release_error = lambda host: PeerError("another release", code="coordinator-too-old")
        patch.setattr(ClientSession, "line", lambda session: nullcontext(line))
        patch.setattr("assent._client.channels.host_link.is_channel_wallet", lambda charter: True)
        spec = ChannelSpec("", 1, self.host.identity[:8])
        patch.setattr("assent._client.channels.host_search.channel_spec", lambda charter: spec)
        for module in (
            "_client.channels.listing",
            "_client.channels.opening.opening",
            "_client.channels.opening.books",
            "_client.channels.capacity",
            "_client.channels.host_reliance",
            "cli.channel.books",
        ):
            patch.setattr(f"assent.{module}.group_of", lambda wallet: self.log.group)
        patch.setattr("assent._client.channels.opening.opening.NEGOTIATION_S", 0)
        patch.setattr("assent._client.channels.closing.closing.FIRST_ANSWER_S", 0)

    def __call__(self, *words, fails=0):
        """Run `assent channel WORDS`, and return its JSON."""
        waits = ("--wait", "0s") if words[0] in {"open", "close"} else ()
        return self.pocket("channel", *words, *waits, *PASS, fails=fails)

    def count(self, kind):
        return sum(isinstance(asks, kind) for asks in self.asked)

    def change(self, channel_id=None, **changes):
        channel_id = channel_id or self.log.proposal.channel
        self.channels[channel_id] = replace(self.channels[channel_id], **changes)

    def confirm(self):
        """Mine the newest channel's funding 6 deep."""
        for _ in range(6):
            self.pocket.node.confirm()
        self.log.commit(self.log.seen(FactKind.FUNDED))
        self.change(phase=ChannelPhase.OPEN, view=ChannelView(self.log.proposal.channel, funding_height=1))

    def _unreachable(self, *_):
        raise PeerError("no coordinator", code="coordinator-unreachable")

    def _call(self, call, *_):
        if isinstance(decode(call.payload, Request).asks, HostAsks):  # no coordinator knows of another host
            return
        [host] = call.coordinators
        self.addressee = host
        if self.is_older:
            call.refused.add(host)
        if self.is_older or (self.is_away and host == self.host.identity):
            return
        asks = decode(call.payload, Request).asks
        self.before(asks)
        self.asked.append(asks)
        refused = self._obey(asks, call.topic.request_id)
        self.after(asks)
        held = len(self.files.get(asks.header.id, b"")) if isinstance(asks, BookPiece) else 0
        if isinstance(asks, BookPiece) and asks.brief:
            call.replies[host] = encode(PieceTaken(held, refused))
            return
        status = Status(
            self.log.group.key,
            self.log.state,
            self.log.certificate,
            books=tuple(self.books),
            channels=tuple(self.channels.values()),
            book_bytes=held,
            refused=refused,
        )
        call.replies[host] = encode(self.lie(status))

    def _obey(self, asks, request_id):
        match asks:
            case OpenChannel() | CloseChannel() if self.refusal is not None:
                return self.refusal
            case OpenChannel():
                self._open(asks, request_id)
            case FundChannel():
                self._fund(Tx.parse(asks.unsigned_tx))
            case CancelChannel(channel=channel_id):
                if self.log.channel is not None and self.log.channel.terms is None:
                    self.log.commit(Drop(channel_id))
                self.change(
                    channel_id, phase=ChannelPhase.FAILED, trouble=Refused("channel-cancelled", "cancelled")
                )
            case CloseChannel(channel=channel_id, force=force):
                view = ChannelView(channel_id, 1, Ending.OURS if force else Ending.MUTUAL, b"c" * 32)
                self.change(
                    channel_id, phase=ChannelPhase.FORCE_CLOSING if force else ChannelPhase.CLOSING, view=view
                )
            case BookPiece():
                self._store(asks)
        return None

    def _open(self, asks, channel_id):
        log = self.log
        asked = {
            "channel": channel_id,
            "peer": asks.peer,
            "sats": asks.sats,
            "closing_index": asks.closing_index,
        }
        log.commit(log.propose(we_fund=True, book=len(self.channels), **(asked | self.proposed)))
        self.channels[channel_id] = HostedChannel(
            channel_id,
            asks.peer,
            asks.sats,
            True,
            ChannelPhase.NEEDS_FUNDING,
            asks.address,
            True,
            log.peer.side.keys,
        )

    def _fund(self, tx):
        log, peer = self.log, self.log.peer
        vout = tx.find(funding_script(peer.ours.keys.funding, peer.side.keys.funding))
        if vout is None:  # the client was shown other keys, so the host certifies a transaction of its own
            fund = peer.fund()
        else:
            peer.terms = Terms(tx.txid(), vout, log.proposal.sats, True, peer.ours, peer.side)
            fund = Fund(log.proposal.channel, peer.side, peer.point(0), tx.txid(), vout, tx.to_bytes())
        log.commit(fund, Sign(log.proposal.channel))
        self.sign_exit()
        self.change(phase=ChannelPhase.PENDING)

    def sign_exit(self):
        self.log.commit(self.log.take())

    def _store(self, piece):
        data = self.files.get(piece.header.id, b"")
        if piece.offset == len(data):
            self.files[piece.header.id] = data = data + piece.data
        if (piece.offset and len(piece.data) < 256 * 1024) or len(data) < 256 * 1024:
            self.books.append(Book.read(data, "regtest", self.log.group.key).header)
