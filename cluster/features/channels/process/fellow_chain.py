"""Lets each member of a node's channel wallets exchange the chain with its fellows."""

from __future__ import annotations

import sqlite3
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial

from msgspec.structs import replace

from chain.forks import Fork
from chain.source import Source
from cluster.errors import StateError
from cluster.features.channels.process.fellow_prover import Asked, FellowProverThread
from cluster.features.channels.protocol.members.chain import ChainOffer, ChainTalk, talk
from cluster.features.channels.signer.chain.shared_chain import Branches, Ports, SharedChain
from cluster.features.channels.signer.fellows import Fellow
from cluster.features.channels.signer.handler import ChannelHandler
from cluster.features.channels.signer.member import Member
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import create_private
from cluster.io.walletdb.backend_config import ElectrumBackend
from cluster.io.walletdb.backends import connect_backends
from cluster.process.settings.config import Config
from cluster.protocol.machine.parts import Part
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.blocks import ChainQuery
from cluster.signer.node.node import Node
from taproot import Network

_ITEMS_PER_S = 20


class FellowChain(Part):
    """Makes itself a part of the node. `offer` says what `connect`, the node's own backend, can serve."""

    def __init__(
        self,
        node: Node,
        channels: ChannelHandler,
        datadir: DataDir,
        offer: ChainOffer,
        connect: Callable[[], Source],
        on_answer: Callable[[], None] = lambda: None,
    ) -> None:
        self._node, self._channels, self._datadir = node, channels, datadir
        self._offer = replace(offer, oracle=node.attester[0] if node.attester else None)
        self._prover = FellowProverThread(connect, on_answer)
        channels.fellows.on(ChainTalk, self._receive, per_s=_ITEMS_PER_S)
        channels.fellows.on_link.append(self._linked)
        node.parts.add(self)

    @classmethod
    def of(
        cls,
        node: Node,
        channels: ChannelHandler,
        datadir: DataDir,
        config: Config,
        on_answer: Callable[[], None],
    ) -> FellowChain:
        """Start the exchange with the chain backends that `config` names, which may be none."""
        has_blocks = not all(isinstance(backend, ElectrumBackend) for backend in config.chain)
        connect = partial(connect_backends, datadir.headers_file, config.network, config.chain, config.socks)
        return cls(node, channels, datadir, ChainOffer(0, bool(config.chain), has_blocks), connect, on_answer)

    @property
    def has_answers(self) -> bool:
        """True if the node should tick, to send answers that are ready."""
        return not self._prover.answered.empty()

    def close(self) -> None:
        """Stop the thread, and close the header stores."""
        self._prover.close()
        for shared in self._shared():
            shared.close()

    def _shared(self) -> list[SharedChain]:
        return [member.chain for member in self._channels.members.values() if member.chain is not None]

    def tick(self, turn: Turn) -> None:
        """Send the answers that are ready, and let each member's view of the chain do a step."""
        while self.has_answers:
            asked, answer = self._prover.answered.get()
            to = Fellow(asked.wallet.wallet_id, asked.fellow)
            self._channels.fellows.send(to, turn, talk(answer, asked.session_id))
        for member in self._channels.members.values():
            member.chain = member.chain or self._new(member)
            with _surviving_damage(member.chain):
                member.chain.tick(turn)

    def _receive(self, sender: Fellow, message: ChainTalk, turn: Turn) -> None:
        if (shared := self._channels.members[sender.wallet_id].chain) is not None:
            with _surviving_damage(shared):
                shared.receive(sender.identity, message, turn)

    def _linked(self, fellow: bytes) -> None:
        for shared in self._shared():
            shared.offer_again(fellow)

    def _new(self, member: Member) -> SharedChain:
        ports = Ports(
            self._offer,
            partial(self._send, member.membership.wallet_id),
            partial(self._prove, member),
            self._node.attester[1] if self._node.attester else lambda query, now: None,
            partial(self._open_headers, member),
            self._node.routers,
        )
        return SharedChain(member.membership, member.claiming, member.judging, ports)

    def _send(self, wallet_id: bytes, identity: bytes, message: ChainTalk, turn: Turn) -> None:
        fellows, to = self._channels.fellows, Fellow(wallet_id, identity)
        if to in fellows.connected(wallet_id, turn.now.monotonic_ms):
            fellows.send(to, turn, message)

    def _prove(self, member: Member, fellow: bytes, session_id: bytes, query: ChainQuery | Branches) -> None:
        self._prover.ask(Asked(fellow, session_id, member.membership.wallet, query))

    def _open_headers(self, member: Member) -> Fork | None:
        by_oracles = member.chain is not None and member.chain.follower is not None
        _, proven_file = self._datadir.proven_files(member.membership.wallet_id)
        file = proven_file if by_oracles else self._datadir.headers_file
        try:
            create_private(file)
            return Fork(file, Network(self._node.roster.network))
        except (sqlite3.Error, StateError, OSError):
            return None


@contextmanager
def _surviving_damage(shared: SharedChain) -> Iterator[None]:
    """Start the views again if the header store is damaged. Its writer reports and repairs that."""
    try:
        yield
    except sqlite3.Error:
        shared.close()
