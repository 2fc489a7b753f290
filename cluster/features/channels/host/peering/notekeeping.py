"""Keeps the peers' addresses and the lock of the node key at the members, and takes them from there after a loss."""

from __future__ import annotations

from collections import Counter
from functools import partial

from msgspec.structs import replace

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.jobs import Action, Job, Worker
from cluster.features.channels.host.recovery.succession import Succession
from cluster.features.channels.host.troubles import Trouble
from cluster.features.channels.protocol.members.hosts import MAX_NOTES, Hosting, KeepNotes
from lightning.node_key import NodeKey
from lightning.notes import ChannelNote
from lightning.values import Refusal

LOOK_EVERY_MS = 1_000


class Notekeeper:
    """The host's side of the members' notes. Nothing is taken from f members alone."""

    def __init__(self, wallet: WalletParts, succession: Succession) -> None:
        self._wallet, self._succession = wallet, succession
        self._chosen = wallet.shelves.add("addresses", str)
        """By channel, an address that a client has set for a channel which only the notes know."""
        self._look_at_ms = 0
        self.worker = Worker(self._choose)

    def noted(self) -> dict[ChannelNote, list[int]]:
        """Return each note that more than f members have, with the address to call and with those members."""
        keepers: dict[ChannelNote, list[int]] = {}
        addresses: dict[ChannelNote, Counter[str]] = {}
        for member, account in sorted(self._succession.accounts.items()):
            for note in {note.channel: note for note in account.kept.notes}.values():
                keepers.setdefault(bare := replace(note, address=""), []).append(member)
                addresses.setdefault(bare, Counter())[note.address] += 1
        f, noted = self._wallet.group.f, {}
        for note, members in keepers.items():
            shared = next((text for text, count in addresses[note].most_common() if text and count > f), "")
            if len(members) > f:
                noted[replace(note, address=self._own_address(note.channel) or shared)] = members
        return noted

    def set_address(self, channel_id: bytes, address: str) -> None:
        """Store the address of a channel's peer, for all channels with that peer. Raise Refusal if it is unknown."""
        wallet = self._wallet
        peers = {note.channel: note.peer for note in self.noted()}
        peers |= {key: hosted.note.peer for key, hosted in wallet.channels.items()}
        if channel_id not in peers:
            raise Refusal(Trouble.UNKNOWN, f"the wallet has no channel {channel_id.hex()[:16]}")
        for key in (key for key, peer in peers.items() if peer == peers[channel_id]):
            if key in wallet.channels:
                wallet.channels[key].amend(address=address)
            elif self._chosen.open.get(key) != address:
                self._chosen.put(address, key, is_open=True)
        wallet.peers.failures.pop(peers[channel_id], None)

    def conflict(self) -> Refusal | None:
        """Return the trouble of a host whose node id is not the one that the peers know."""
        lock, key = self._succession.identity(), self._wallet.context.key
        if lock is None or key is None or lock[:33] == key.node_id or not self._wallet.log.leads:
            return None
        return Refusal(
            Trouble.NODE_ID,
            "this host lacks the node key that the peers know",
            "name it again with `assent channel host`",
        )

    def _own_address(self, channel_id: bytes) -> str:
        note = self._wallet.records.notes.get(channel_id)
        return (note.address if note else "") or self._chosen.open.get(channel_id, "")

    def _choose(self) -> Action | None:
        wallet, now_ms = self._wallet, self._wallet.context.now_ms
        key = wallet.context.key
        if not wallet.log.leads or key is None or now_ms < self._look_at_ms:
            return None
        self._look_at_ms, addresses = now_ms + LOOK_EVERY_MS, {}
        for note in (note for note in self.noted() if note.address):
            addresses[note.channel] = note.address
            if (hosted := wallet.channels.get(note.channel)) is not None and not hosted.note.address:
                hosted.amend(address=note.address)
        accounts = self._succession.accounts
        due = [i for i in self._wallet.members.reports() if _lacks(accounts.get(i) or Hosting(), addresses)]
        return partial(self._send, key, due, addresses) if due else None

    def _send(self, key: NodeKey, members: list[int], addresses: dict[bytes, str]) -> Job[None]:
        wallet, take = self._wallet, self._succession.take_account
        lock = self._succession.identity()
        if lock is None or lock[:33] == key.node_id:  # a member's copy may not open
            lock = key.lock(wallet.group.key, wallet.context.turn.random())
        order = KeepNotes(lock, tuple(addresses.items())[:MAX_NOTES])
        answers = yield from wallet.rounds.ask(
            order, Hosting, need=len(members), members=members, is_valid=take
        )
        if not answers.good:
            raise wallet.rounds.failure(answers, len(members))


def _lacks(account: Hosting, addresses: dict[bytes, str]) -> bool:
    notes = account.kept.notes
    return account.kept.identity is None or any(
        addresses.get(n.channel, n.address) != n.address for n in notes
    )
