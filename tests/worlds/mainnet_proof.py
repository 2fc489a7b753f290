"""Two oracles, a coordinator and a node, without sockets, at a real mainnet block. For a test and `make bench`."""

from __future__ import annotations

import random
import sqlite3
from collections.abc import Callable
from contextlib import closing
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import patch

from nacl.signing import SigningKey

from chain import headers
from chain.blocks import transactions
from chain.headed import HeaderBackend
from chain.source import SILENT
from cluster.features.oracles.process.attester import Attester
from cluster.features.oracles.process.block_sync import BlockSync
from cluster.features.oracles.process.prover import Prover
from cluster.features.oracles.signer.claims import Claims
from cluster.features.oracles.signer.proven_coins import ProvenCoin, ProvenCoins
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.blocks import HeadersAnswer, HeadersQuery, ProofsAnswer, ProofsQuery
from cluster.protocol.messages.codec import MessageSigner, clear_signature_cache, open_message
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.oracles import AttestationsAnswer, AttestationsQuery
from cluster.protocol.oracles.attestations import hash256
from curve import SecretScalar
from policy.profile.oracles import Oracle, OracleRule
from taproot import Network, OutPoint, PublicWallet

BLOCK_FILE, HEIGHT, COINS = "mainnet-866342.bin.xz", 866_342, 100

_KINDS = {
    AttestationsQuery: Kind.ATTESTATIONS_QUERY,
    AttestationsAnswer: Kind.ATTESTATIONS_ANSWER,
    HeadersQuery: Kind.HEADERS_QUERY,
    HeadersAnswer: Kind.HEADERS_ANSWER,
    ProofsQuery: Kind.PROOFS_QUERY,
    ProofsAnswer: Kind.PROOFS_ANSWER,
}

_EARLIER = 2_016
"""The number of made-up headers before the block. Its difficulty and its time are checked against them."""


def _signer(seed: bytes) -> MessageSigner:
    key = SigningKey(seed * 32)
    identity = SimpleNamespace(public=bytes(key.verify_key), sign=lambda data: key.sign(data).signature)
    return MessageSigner(identity, bytes(32), bytes(16))


def _store_earlier_headers(file: Path, header: bytes) -> None:
    """Make the stored chain end just before `header`. The rows are not validated, so they need no proof of work."""
    rows, block_hash, time_s = [], header[4:36], int.from_bytes(header[68:72], "little")
    for back in range(1, _EARLIER + 2):
        parent = hash256(block_hash)
        raw = header[:4] + parent + bytes(32) + (time_s - 600 * back).to_bytes(4, "little") + header[72:]
        rows.append((HEIGHT - back, raw, block_hash[::-1]))
        block_hash = parent
    with closing(sqlite3.connect(file)) as database, database:
        database.execute("DELETE FROM head")
        database.executemany("INSERT INTO head VALUES (?, ?, ?, NULL)", rows)


def _older_checkpoint():
    """The block is older than the checkpoint that ships."""
    return patch.dict(
        headers._STARTS, {Network.MAINNET: headers.Start(HEIGHT - _EARLIER - 1, bytes(32), b"")}
    )


class _Backend(HeaderBackend):
    """A chain backend whose tip is the block."""

    where = "one block"

    def __init__(self, file: Path, block: bytes) -> None:
        with _older_checkpoint():
            super().__init__(file, Network.MAINNET, SILENT)
        _store_earlier_headers(file, block[:80])
        self._header_store.adopt([block[:80]], int.from_bytes(block[68:72], "little"))
        self.transactions = transactions(block, self.follow().hash)

    def follow(self):
        return self._header_store.tip

    def whole_blocks(self, first, last):
        assert first == last == HEIGHT
        return iter([(HEIGHT, self.transactions)])


class MainnetProof:
    """The messages by which a node with `coins` learns of the block. The other parties answer each query once."""

    def __init__(self, block: bytes, folder: Path) -> None:
        draw = random.Random(33)
        self.backend, self._file = _Backend(folder / "backend", block), folder / "node"
        self.tip = self.backend.follow()
        self.coins = {OutPoint(draw.randbytes(32), 0): ProvenCoin(1_000, b"", 1, 1) for _ in range(COINS)}
        self._now = Now((self.tip.time_s + 60) * 1000, 0, 0)
        secrets = [SecretScalar.from_bytes(draw.randbytes(32)) for _ in range(3)]
        self._wallet = PublicWallet.of_key(Network.MAINNET, secrets.pop().point().to_bytes(), bytes(32))
        self._oracles = [
            Attester(folder / f"oracle-{i}", "mainnet", secret, HEIGHT, [bytes(8)])
            for i, secret in enumerate(secrets)
        ]
        for oracle in self._oracles:
            list(oracle.follow(self.backend, self._now))
        self._rule = OracleRule(tuple(Oracle("", oracle.key) for oracle in self._oracles), 2, by_filters=True)
        self._prover, self._node, self._coordinator = (
            Prover(lambda: self.backend),
            _signer(b"n"),
            _signer(b"c"),
        )
        self._answers, self._sent, self._received = {}, [], []
        self._header, self._headers = block[:80], None

    def new_node(self) -> Callable[[], ProvenCoins]:
        """Set up a node whose tip is the block before. Return a function that makes it check the block."""
        self._close_node()
        with _older_checkpoint():
            self._headers = headers.Headers(self._file, Network.MAINNET)
        _store_earlier_headers(self._file, self._header)
        claims, self._sent, self._received = Claims(self._rule), [], []
        sync = BlockSync(self._headers, claims, self._wallet)
        proven = ProvenCoins(HEIGHT, HEIGHT - 1, sync.addresses_for((0, 0)), dict(self.coins))
        list(sync._derive(proven.addresses))  # a running node has its addresses
        clear_signature_cache()
        return partial(self._check, claims, sync, proven)

    def sizes(self) -> tuple[int, int]:
        """Return the bytes that the last node received and sent."""
        received, sent = (
            sum(len(message.letter) + len(message.signature) for message in messages)
            for messages in (self._received, self._sent)
        )
        return received, sent

    def close(self) -> None:
        self._close_node()
        self.backend.close()

    def _close_node(self) -> None:
        if self._headers is not None:
            self._headers.close()

    def _check(self, claims: Claims, sync: BlockSync, proven: ProvenCoins) -> ProvenCoins:
        for answer in self._ask(AttestationsQuery(self._node.public, self._rule.keys, 0, 0)):
            claims.receive(answer, self._coordinator.public, self._now.wall_ms, None)
        for steps in (
            sync.fetch_headers(claims.height, self._now.wall_ms // 1000),
            sync.reorganise(proven, claims.height),
            sync.advance(proven, claims.height),
        ):
            answer = None
            while True:
                try:
                    query = steps.send(answer)
                except StopIteration:
                    break
                [answer] = [None] if query is None else self._ask(query)
        assert proven.height == HEIGHT
        return proven

    def _ask(self, query):
        self._sent.append(self._sealed(self._node, self._coordinator, query))
        if query not in self._answers:
            if isinstance(query, AttestationsQuery):
                bodies = [oracle.answer(query, self._now) for oracle in self._oracles]
            else:
                bodies = [self._prover.answer(query, SimpleNamespace(wallet_id=b"", public=self._wallet))]
            self._answers[query] = [self._sealed(self._coordinator, self._node, body) for body in bodies]
        self._received += (answers := self._answers[query])
        return [open_message(said.letter, said.signature, self._coordinator.public).body for said in answers]

    def _sealed(self, sender: MessageSigner, addressee: MessageSigner, body):
        return sender.send(_KINDS[type(body)], addressee.public, body, expires_at_ms=self._now.wall_ms)
