"""Says which offers of peers the members would approve, and remembers for the owner those that were declined."""

from __future__ import annotations

from collections import Counter, deque

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.opening.negotiation import decline
from cluster.features.channels.host.peers import Talk
from cluster.features.channels.host.records import Note
from cluster.features.channels.host.troubles import Trouble, Violation, shown
from cluster.features.channels.protocol.accepting import MAX_DECLINED, Declined, OfferRule
from cluster.features.channels.protocol.clients.lost_books import BOOK_LOST
from cluster.protocol.machine.pacing import rate_limits
from cluster.protocol.machine.step import Notice
from lightning.values import MAX_CHANNELS, Refusal
from lightning.wire import messages as wire
from policy.judging.lightning.channel_tags import ACCEPT
from policy.profile.wording import sats

OFFER_DECLINED = "channel-offer-declined"

NOTICE_EVERY_MS = 600_000
"""Anybody can make offers, so none is stored, and after the first few only so many are logged."""


def offer_rule(wallet: WalletParts) -> OfferRule | None:
    """Return what w members accept, or None if fewer have said."""
    reports, w = wallet.members.reports().values(), wallet.group.w
    rules = [report.offer_rule for report in reports if report.offer_rule is not None]
    if len(rules) < w:
        return None
    anyone = sum(rule.peers is None for rule in rules)
    named = Counter(peer for rule in rules for peer in set(rule.peers or ()))
    peers = tuple(sorted(peer for peer, count in named.items() if anyone + count >= w))[:MAX_CHANNELS]
    least, most = sorted(rule.min_sats for rule in rules), sorted(rule.max_sats for rule in rules)
    return OfferRule(least[w - 1], most[-w], None if anyone >= w else peers)


def members_obstacle(wallet: WalletParts) -> Refusal | None:
    """Return why the members would approve no offer at all."""
    if not wallet.log.is_working:
        return wallet.log.obstacle()
    if (wishes := wallet.members.wishes()) is None or not wishes.peers_may_open:
        reason = f"fewer than {wallet.group.w} members let peers open channels"
        return Refusal(Trouble.NO_OFFERS, f"{reason}", "add channels.accept to their policies")
    return None


def tell_book_lost(wallet: WalletParts, note: Note) -> None:
    """Log that a peer's opening has ended unfunded. Each takes a book, which bounds these lines."""
    context, wallet_id = wallet.context, wallet.group.wallet_id
    text = (
        f"{note.peer.hex()} never funded channel {note.channel.hex()[:12]}, which used up a book; "
        "`assent channel accept` deals another if none is left"
    )
    context.turn.notify(Notice(wallet_id, context.desk.wallet(wallet_id).charter.name, text, BOOK_LOST))


class DeclinedOffers:
    """The latest declined offers since the host started, oldest first."""

    def __init__(self, wallet: WalletParts) -> None:
        self._wallet, self._notices = wallet, rate_limits(MAX_DECLINED, NOTICE_EVERY_MS)
        self.latest: deque[Declined] = deque(maxlen=MAX_DECLINED)

    def decline(self, talk: Talk, offer: wire.OpenChannel, refusal: Refusal) -> None:
        """Tell the owner why, and the peer what it can change. Of the policy it learns only the smallest size."""
        peer, rule = talk.connection.peer, offer_rule(self._wallet)
        self.note(peer, offer, refusal)
        may_open = rule is not None and (rule.peers is None or peer in rule.peers)
        if refusal.tag == ACCEPT and rule is not None and may_open and offer.sats < rule.min_sats:
            reason = f"a channel of {offer.sats:,} sat is below the minimum of {rule.min_sats:,} sat"
            refusal = Violation(reason, ACCEPT, "open a larger one")
        decline(talk, refusal)

    def note(self, peer: bytes, offer: wire.OpenChannel, refusal: Refusal) -> None:
        """Tell only the owner."""
        context, wallet_id, why = self._wallet.context, self._wallet.group.wallet_id, shown(refusal)
        self.latest.append(Declined(context.turn.now.wall_ms // 1_000, peer, offer.sats, why))
        if self._notices[wallet_id].take(context.now_ms):
            text = f"declined a channel of {sats(offer.sats)} from {peer.hex()}: {why.reason}"
            name = context.desk.wallet(wallet_id).charter.name
            context.turn.notify(Notice(wallet_id, name, text, OFFER_DECLINED))
