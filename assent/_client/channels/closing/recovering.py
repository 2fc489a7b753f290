"""Has the host ask the peers to close, after the members have lost their records. Also changes a peer's address."""

from __future__ import annotations

import time

from msgspec import Struct

from assent._client.channels.closing.new_host import FIRST_ANSWER_S, POLL_S
from assent._client.channels.host_link import HostLink, refusal_error
from assent._client.channels.listing import find_channel
from assent._client.channels.opening.books import restore_books
from assent.events import Event, Progress
from cluster.errors import StateError, Waiting, one_line
from cluster.features.channels.protocol.clients.host_requests import (
    AskHost,
    HostAnswer,
    NotedChannel,
    RecoverChannels,
    SetAddress,
)
from cluster.io.storage.datadir import DataDir
from lightning.views import ChannelView, Ending
from policy.profile.wording import sats

__all__ = ["LostChannel", "Recovered", "recover_channels", "set_address"]

_UNPLACED = "searching", "unswept"


class LostChannel(Struct, frozen=True):
    """A channel of the members' notes, in the host's unverified account.

    `stage` is `calling`, `asked`, `closed` while our output waits for its sweep, or `done`. Before `closed`, our own
    commitment is `searching` while the host looks for it in the books, and `unswept` if none has it.
    """

    id: str
    peer: str
    address: str
    sats: int
    stage: str
    closing_txid: str | None
    waiting_sats: int
    returned_sats: int
    trouble: str
    sweep_height: int = 0

    def line(self) -> str:
        """Return where the channel stands, in words."""
        left = (
            f"closed by force; up to {sats(self.waiting_sats)} of ours is in transaction {self.closing_txid}"
        )
        swept = f"{sats(self.returned_sats)} was swept to the wallet"
        words = {
            "calling": "calling the peer",
            "asked": "the peer is asked to close; waiting for its commitment to confirm",
            "closed": f"closed; {sats(self.waiting_sats)} is being swept, from block {self.sweep_height:_}",
            "searching": f"{left}, and the host searches its books for the key",
            "unswept": f"{left}, and is NOT swept",
            "done": f"closed; {swept if self.returned_sats else 'nothing is left to sweep'}",
        }
        return f"channel {self.id[:12]}: {words[self.stage]}" + (f" ({self.trouble})" if self.trouble else "")


class Recovered(Struct, frozen=True):
    """The channels of a wallet whose records are lost."""

    wallet: str
    channels: tuple[LostChannel, ...]


class RecoveryProgressed(Event, frozen=True):
    """A lost channel has reached another stage."""

    channel: LostChannel

    def describe(self) -> str:
        """Return the channel's stage."""
        return self.channel.line()


def recover_channels(link: HostLink, datadir: DataDir, wait_s: float, progress: Progress) -> Recovered:
    """Have the peers asked to close, and follow the channels until all are swept or the time is up.

    Raises:
        Refused: the members can still close by force themselves.
        StateError, Waiting: our own commitment holds coins, and its book is missing, or not found yet.
    """
    started_s, told, has_uploaded = time.monotonic(), set[LostChannel](), False
    while True:
        answer, waited_s = link.ask_about_host(RecoverChannels()), time.monotonic() - started_s
        # A host that has just started has yet to hear from the members.
        if answer.refused is not None and waited_s >= FIRST_ANSWER_S:
            raise refusal_error(answer.refused, "no peer was asked to close")
        channels = _channels(link, answer)
        if not has_uploaded and any(each.stage in _UNPLACED for each in channels):
            restore_books(link, link.ask(), datadir, progress)
            has_uploaded = True
            continue
        is_calling = any(each.stage in {"calling", "searching"} and not each.trouble for each in channels)
        is_over = all(each.stage in {"done", "unswept"} for each in channels)
        if answer.refused is None:
            if is_over or waited_s >= max(wait_s, FIRST_ANSWER_S if is_calling else 0):
                return _checked(Recovered(link.wallet.charter.name, channels))
            for channel in (channel for channel in channels if channel not in told):
                told.add(channel)
                progress(RecoveryProgressed(channel))
        link.connection.wait(lambda: False, POLL_S)


def _checked(recovered: Recovered) -> Recovered:
    """Raise unless the members sweep all that is left by themselves."""
    left = [channel for channel in recovered.channels if channel.stage in _UNPLACED]
    if not left:
        return recovered
    text = "; ".join(channel.line() for channel in left)
    error: StateError | Waiting = Waiting(
        f"{text}; run this command again to continue",
        code="channel-waiting",
    )
    if any(channel.stage == "unswept" for channel in left):
        error = StateError(
            f"{text}; it takes the channel's book: run `assent channel upload FILE` with the dealer's file or each "
            "one in an old client's or host's `books/`, and then this command; or start a member from its old disk",
            code="channel-coins-left",
        )
    error.facts = {"wallet": recovered.wallet, "channels": recovered.channels}
    raise error


def set_address(link: HostLink, prefix: str, address: str) -> str:
    """Change the address of a channel's peer, and return the channel's id. It serves from the next call on."""
    channel = find_channel(_channels(link, link.ask_about_host(AskHost())), prefix)
    answer = link.ask_about_host(SetAddress(bytes.fromhex(channel.id), address))
    if answer.refused is not None:
        raise refusal_error(answer.refused, "the address was not changed")
    return channel.id


def _channels(link: HostLink, answer: HostAnswer) -> tuple[LostChannel, ...]:
    return tuple(_channel(link, noted, answer) for noted in answer.channels)


def _channel(link: HostLink, noted: NotedChannel, answer: HostAnswer) -> LostChannel:
    note, view = noted.note, noted.view or ChannelView(noted.note.channel)
    refusal = noted.trouble if view.closing_height else answer.trouble or noted.trouble
    trouble = "" if refusal is None else one_line(refusal.reason)
    if len(noted.keepers) < link.wallet.charter.t:
        trouble = (
            "too few members have its note to sweep; start the others, or recover them from the same backup"
        )
    elif view.ending is Ending.MUTUAL:
        trouble = "by agreement, so that our part went straight to the wallet"
    closed = "closed" if view.waiting_sats else "done"
    if view.is_unplaced:
        closed = "unswept" if refusal is not None and refusal.tag == "channel-no-book" else "searching"
        if closed == "unswept" and view.ending is not Ending.OURS:
            trouble += "; if the peer had the whole balance and has closed, it is the peer's"
    return LostChannel(
        id=note.channel.hex(),
        peer=note.peer.hex(),
        address=note.address,
        sats=note.sats,
        stage=closed if view.closing_height else "asked" if noted.was_asked else "calling",
        closing_txid=None if view.closing_txid is None else view.closing_txid[::-1].hex(),
        waiting_sats=view.waiting_sats,
        returned_sats=view.returned_sats,
        trouble=trouble,
        sweep_height=view.sweep_height,
    )
