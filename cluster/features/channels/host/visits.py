"""Chooses the channels that may have work: those that have changed or whose peer has spoken, and all once a second."""

from __future__ import annotations

from collections.abc import Iterable

from cluster.features.channels.host.channel import ChannelWorkers
from cluster.features.channels.host.hosted import Hosted, WalletParts
from cluster.features.channels.host.records import Note
from cluster.features.channels.protocol.reports import Report
from lightning.log.deltas import changed
from lightning.log.state import State

ALL_EVERY_MS = 1_000


class Visits:
    """`channels` has the workers of each channel that has not ended, and `due` those that should run."""

    def __init__(self, wallet: WalletParts) -> None:
        self._wallet = wallet
        self.channels: dict[bytes, ChannelWorkers] = {}
        self.due: dict[bytes, ChannelWorkers] = {}
        self.rounds = 0
        """How often all channels were due."""
        self._by_peer: dict[bytes, list[bytes]] = {}
        self._state, self._all_at_ms = State(), 0
        self._shared: object = None

    def wake_all(self) -> None:
        """Make every channel due at the next `follow`."""
        self._all_at_ms = 0

    def hear(self, peers: Iterable[bytes]) -> None:
        """Make the channels of these peers due."""
        self._wake(key for peer in peers for key in self._by_peer.get(peer, ()))

    def take_report(self, last: Report | None, report: Report) -> None:
        """Make every channel due if a member has news of the chain, or waits for an exit."""
        if last is None or report.exiting or _of_chain(last) != _of_chain(report):
            self.wake_all()

    def follow(self) -> None:
        """Find the due channels, and bring their notes up to date."""
        wallet, now_ms = self._wallet, self._wallet.context.now_ms
        before, state, log = self._state, wallet.records.state, wallet.log
        new = changed(before.channels, state.channels)
        shared = log.leads, log.is_current, log.is_working, len(state.channels), wallet.records.notes_taken
        has_moved = any((old := before.channel(it.id)) is None or old.stage is not it.stage for it in new)
        if has_moved or shared != self._shared or now_ms >= self._all_at_ms:
            self._all_at_ms, self.rounds = now_ms + ALL_EVERY_MS, self.rounds + 1
            self._gather()
        self._state, self._shared = state, shared
        self._wake(channel.id for channel in new)
        for key, workers in list(self.due.items()):
            workers.keep_note()
            workers.rollback.follow()
            is_over = workers.hosted.logged is None and workers.hosted.note.opening is None
            if is_over and not any(worker.is_busy for worker in workers.all):
                del self.channels[key], self.due[key], wallet.channels[key]

    def rest(self) -> None:
        """Drop the due channels that wait for nothing. Call it when their workers have run."""
        self.due = {key: workers for key, workers in self.due.items() if _waits(workers)}

    def _wake(self, channel_ids: Iterable[bytes]) -> None:
        self.due |= {key: self.channels[key] for key in channel_ids if key in self.channels}

    def _gather(self) -> None:
        """Give workers to each channel of the log or the notes, and make all due."""
        wallet, records = self._wallet, self._wallet.records
        notes = [note for note in records.notes.values() if not note.ended]
        for proposal in (each.proposal for each in records.state.channels if each.id not in self.channels):
            notes.append(Note(proposal.channel, proposal.peer, proposal.sats, proposal.we_fund))
        for note in notes:
            if note.channel not in self.channels:
                self.channels[note.channel] = ChannelWorkers(Hosted(wallet, note))
        self.due, self._by_peer = dict(self.channels), {}
        for key, workers in self.channels.items():
            wallet.channels[key] = workers.hosted
            self._by_peer.setdefault(workers.hosted.note.peer, []).append(key)


def _of_chain(report: Report) -> object:
    facts = [fact for fact, _ in report.facts if fact.htlc is None]
    return report.tip, report.views, facts, report.exiting, report.relays


def _waits(workers: ChannelWorkers) -> bool:
    hosted, note = workers.hosted, workers.hosted.note
    if any(worker.is_busy or worker.trouble for worker in workers.all) or hosted.logged is None:
        return True
    if note.opening or note.closes:
        return True
    talk = hosted.talk
    return talk is not None and bool(talk.inbox or talk.revoked or note.is_shut_down) and hosted.needs_peer
