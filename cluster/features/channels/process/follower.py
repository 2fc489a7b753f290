"""Follows a channel wallet by block proofs, from coordinators and fellow members, and gives its member the view.

A block whose filter matches comes whole, so that no preimage can be hidden. No filter shows that a coin was not
created, so all blocks come whole while a peer's funding is unmined.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from chain.source import ChainFault, ChainTx
from cluster.errors import StateError
from cluster.features.channels.signer.chain.proven_channels import ProvenChannels
from cluster.features.channels.signer.member import Member
from cluster.features.oracles.process.block_sync import BlockSync, Steps
from cluster.features.oracles.process.follower import Follower
from cluster.features.oracles.signer.handler import OracleHandler
from cluster.features.oracles.signer.proven_coins import ProvenCoins
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private, write_private
from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.blocks import MAX_PROOFS, ChainQuery
from cluster.protocol.messages.oracles import AttestationsQuery
from cluster.protocol.oracles.addresses import Addresses
from cluster.signer.node.node import Node
from lightning.sightings import Sight, WalletCoin
from policy.profile.oracles import OracleRule

_MAX_FILE_BYTES = 8 * 1024 * 1024

_BATCHES = 4
"""How many batches of blocks are read for channels before the oracles' tip is looked at again."""


class ChannelFollower(Follower):
    """Reads each block a second time for the channels, once the wallet's coins have reached the attested tip."""

    def __init__(
        self, node: Node, oracles: OracleHandler, datadir: DataDir, member: Member, rule: OracleRule
    ) -> None:
        wallet_id = member.membership.wallet_id
        super().__init__(node, oracles, datadir, wallet_id, rule)
        self._member, self._addresses = member, Addresses(member.membership.wallet.public)
        self._channels_file, self._channels_stored = self._file.with_suffix(".channels"), b""
        with suppress(StateError):
            self._channels_stored = read_private(self._channels_file, max_bytes=_MAX_FILE_BYTES)
        self._channels = ProvenChannels(wallet_id, rule, self._channels_stored)
        self._has_more = False
        self._sight: Sight | None = None
        self._sight_of = b""
        """The hash of the block at which `_sight` ends."""
        self._fresh_at: Now | None = None

    def tick(self, turn: Turn) -> bool:
        """Do the work that is due, and return True if more can be done at once."""
        if (shared := self._member.chain) is not None:
            shared.follower = super().take
        is_busy = super().tick(turn)
        if not is_busy:
            self._show_channels(turn.now)
        return is_busy

    def take(self, sender: bytes, session_id: bytes, body: object, turn: Turn) -> None:
        """Take attestations, or the answer to a query of this follower or of the member's view of a coordinator."""
        if self._member.chain is None or not self._member.chain.take_answer(sender, session_id, body, turn):
            super().take(sender, session_id, body, turn)

    def leave(self) -> None:
        """Withdraw the view from the member, and close the header store."""
        self._member.claiming.see_proven(None, None)
        self._member.judging.gate.proven = None
        if (shared := self._member.chain) is not None:
            shared.follower = None
        super().leave()

    # Sources.

    def _sources(self) -> list[bytes]:
        shared = self._member.chain
        return [*super()._sources(), *(shared.serving_blocks() if shared else ())]

    def _send_query(self, source: bytes, query: ChainQuery, session_id: bytes, turn: Turn) -> None:
        if self._member.chain is None or source in self._node.routers:
            super()._send_query(source, query, session_id, turn)
        else:
            self._member.chain.send(source, query, session_id, turn)

    def _send_to_oracles(self, query: AttestationsQuery, turn: Turn) -> None:
        super()._send_to_oracles(query, turn)
        if self._member.chain is not None:
            self._member.chain.ask_oracles(query, turn)

    # Blocks.

    def _has_more_to_read(self) -> bool:
        return self._has_more or super()._has_more_to_read()

    def _at_goal(self, sync: BlockSync, proven: ProvenCoins, now_ms: int) -> Steps[None]:
        tip, self._has_more = proven.blocks.get(proven.height), False
        # Only below an attested block do the stored headers count. Nothing replaces them during this step.
        if tip is not None and sync.hash_at(proven.height) == tip.attested.block_hash:
            for _ in range(_BATCHES):
                self._channels.follow(self._member.claiming.chain_work(), proven.height, sync.hash_at)
                if (first := self._channels.next_height(proven.height)) is None:
                    break
                heights = range(first, min(proven.height + 1, first + MAX_PROOFS))
                yield from self._read(sync, heights, proven.start, now_ms)
            self._has_more = self._channels.next_height(proven.height) is not None
            self._failures += (
                self._has_more
            )  # sources take turns, or one could serve a long scan block by block
        yield from super()._at_goal(sync, proven, now_ms)

    def _read(self, sync: BlockSync, heights: range, attested_from: int, began_ms: int) -> Steps[None]:
        """Read some of these blocks. Those from before the oracles began have no attested filter, and come whole."""
        channels, filters = self._channels, list[bytes]()
        if heights[0] >= attested_from and not channels.awaits_funding(heights[0]):
            filters = yield from sync.filters(heights)
        for height, spend_filter in zip(heights, filters or [b""], strict=False):
            self._check_turn(began_ms, height)
            block_hash = sync.hash_at(height)
            found: Sequence[ChainTx] = ()
            try:
                if not spend_filter or channels.may_change(height, block_hash, spend_filter):
                    found = yield from sync.whole_block(height)
                channels.add(height, block_hash, found)
            except ValueError as error:
                raise ChainFault(f"block {height} was refused: {error}") from None
            yield None

    # Results.

    def _show_channels(self, now: Now) -> None:
        member, proven = self._member, self._proven
        report = member.judging.gate.proven = self._oracles.fresh_report(self._wallet_id, now)
        if proven is not None and (tip := proven.blocks.get(proven.height)) is not None:
            self._update_sight(proven, tip.attested.block_hash)
        if report is None:
            self._fresh_at = None
        elif report.tip_hash[::-1] == self._sight_of:
            self._fresh_at = now
        member.claiming.see_proven(self._sight, self._fresh_at)

    def _update_sight(self, proven: ProvenCoins, block_hash: bytes) -> None:
        """Move the view to the tip, unless a channel that it has would be missing there."""
        traces, old = self._channels.traces(proven.height, block_hash), self._sight
        watches = self._member.claiming.chain_work().watches
        if old and any(key not in traces and trace.watch in watches for key, trace in old.traces.items()):
            return
        feerate, conflicts = self._member.judging.exit_feerate, self._channels.conflicts()
        sight = Sight(proven.height, feerate, traces, self._coins(proven), conflicts, checks_witnesses=True)
        self._sight, self._sight_of = old if old == sight else sight, block_hash

    def _coins(self, proven: ProvenCoins) -> tuple[WalletCoin, ...]:
        for _ in self._addresses.derive(proven.addresses):
            pass
        paths = self._addresses.paths
        return tuple(
            WalletCoin(point.txid, point.vout, coin.amount_sats, path.branch, path.index)
            for point, coin in proven.spendable().items()
            if (path := paths.get(coin.script)) is not None
        )

    def _store(self) -> None:
        super()._store()
        if (data := self._channels.encode()) != self._channels_stored:
            with suppress(StateError):  # the file only saves reading blocks again
                write_private(self._channels_file, data)
                self._channels_stored = data
