"""A fake P2P node on loopback that serves a small regtest chain and can give false replies."""

from __future__ import annotations

import socket
import threading
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from typing import Self

from btclib.block import Block
from btclib.block.block_filter import BASIC_FILTER_M, BASIC_FILTER_P, _BitWriter, _golomb_encode
from btclib.block.build import build_block, build_coinbase
from btclib.block.genesis import genesis_block
from btclib.block.mining import mine
from btclib.p2p import (
    BlockPayload,
    CFHeaders,
    CFilter,
    GetCFHeaders,
    GetCFilters,
    GetData,
    GetHeaders,
    Headers,
    InventoryType,
    NotFound,
    Payload,
    ServiceFlags,
    TxPayload,
    Verack,
    Version,
)
from btclib.tx import OutPoint, Tx, TxIn, TxOut
from btclib.var_int import serialize as var_int
from siphash24 import siphash24
from worlds.peer_line import MAGIC, PeerLine

from chain.headed import double_sha256


def a_filter(block: bytes, scripts: Sequence[bytes]) -> bytes:
    """Build a BIP 158 filter with btclib's encoder."""
    writer, last, bound = _BitWriter(), 0, len(scripts) * BASIC_FILTER_M
    hashes = (int.from_bytes(siphash24(one, key=block[::-1][:16]).digest(), "little") for one in scripts)
    for value in sorted(found * bound >> 64 for found in hashes):
        _golomb_encode(writer, value - last, BASIC_FILTER_P)
        last = value
    return var_int(len(scripts)) + writer.flush()


def a_chain(scripts: Sequence[bytes], fees: Sequence[int] = ()) -> list[Block]:
    """Return the genesis block and one block paying each script. With `fees`, each has a second transaction."""
    made = [genesis_block("regtest")]
    begun = datetime.now(UTC).replace(microsecond=0) - timedelta(days=1)
    for height, script in enumerate(scripts, 1):
        above = made[-1].header
        time = begun + timedelta(minutes=10 * height)
        fee = fees[height - 1] if fees else 0
        minted = build_coinbase(height, script, fees=fee, halving_interval=150)
        others = [Tx(2, 0, [TxIn(OutPoint(bytes([height]) * 32, 0))], [TxOut(1_000, script)])] if fees else []
        block = build_block(above.hash, [minted, *others], time, above.bits)
        block.header = mine(block.header)
        made.append(block)
    return made


def with_block(blocks: Sequence[Block], *transactions: Tx) -> list[Block]:
    """Return `blocks` plus a new block with these transactions."""
    above = blocks[-1].header
    minted = build_coinbase(len(blocks), b"\x51\x20" + b"\x0b" * 32, halving_interval=150)
    block = build_block(above.hash, [minted, *transactions], above.time + timedelta(minutes=10), above.bits)
    block.header = mine(block.header)
    return [*blocks, block]


class HangUp(Exception):
    """Ends the connection, as Bitcoin Core's `fDisconnect = true` does."""


class PaperPeer:
    """A peer that serves `blocks`, used as a context manager. The filters at the `hidden` heights are empty.

    `answers` overrides the reply to a P2P command. A transaction that gets no reply is accepted.
    `transport` has the options of each new `PeerLine`, and `in_clear` lists the commands that came unencrypted.
    """

    def __init__(self, blocks: Sequence[Block], *, hidden: Sequence[int] = ()) -> None:
        self.blocks, self.answers = list(blocks), dict[str, Callable[[bytes], Sequence[Payload]]]()
        self.filters, self.heads, before = list[bytes](), list[bytes](), bytes(32)
        for height, block in enumerate(blocks):
            scripts = [bytes(out.script_pub_key.script) for tx in block.transactions for out in tx.vout]
            self.filters.append(a_filter(block.header.hash, [] if height in hidden else scripts))
            before = double_sha256(double_sha256(self.filters[-1]) + before[::-1])[::-1]
            self.heads.append(before)
        self._listening = socket.create_server(("127.0.0.1", 0))
        self.place = ("127.0.0.1", int(self._listening.getsockname()[1]))
        self._lines: list[socket.socket] = []
        self.asked: list[str] = []
        self.transport: dict[str, object] = {}
        self.in_clear: list[str] = []
        self.accepted: dict[bytes, Tx] = {}

    def __enter__(self) -> Self:
        threading.Thread(target=self._accept, daemon=True).start()
        return self

    def __exit__(self, *what: object) -> None:
        self._close(self._listening, *self._lines)

    def disconnect(self) -> None:
        """Close the open connections but keep listening."""
        self._close(*self._lines)

    @staticmethod
    def _close(*sockets: socket.socket) -> None:
        for one in sockets:
            with suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)
            one.close()

    def _accept(self) -> None:
        with suppress(OSError):
            while True:
                line, _ = self._listening.accept()
                self._lines.append(line)
                threading.Thread(target=self._serve, args=(line,), daemon=True).start()

    def _serve(self, connection: socket.socket) -> None:
        line, state = PeerLine(connection, **self.transport), dict[str, bool]()
        with suppress(OSError, HangUp):
            for command, payload in line.messages():
                if line.cipher is None:
                    self.in_clear.append(command)
                for reply in self._manner(state, command, payload):
                    line.send(*reply)
        with suppress(OSError):
            connection.shutdown(socket.SHUT_RDWR)

    def _manner(self, state: dict[str, bool], command: str, payload: bytes) -> Iterable[tuple[str, bytes]]:
        replies = (reply.to_message(MAGIC, check_validity=False) for reply in self._answer(command, payload))
        return ((reply.command, reply.payload) for reply in replies)

    @property
    def _v2_service(self) -> int:
        return ServiceFlags.NODE_P2P_V2 if self.transport.get("speaks_v2", True) else 0

    def _answer(self, command: str, payload: bytes) -> Sequence[Payload]:
        own = self.answers.get(command)
        replies = (own or getattr(self, f"_{command}", lambda payload: ()))(payload)
        self.asked.append(command)
        if command == "tx" and not replies:
            self.accepted[Tx.parse(payload).id] = Tx.parse(payload)
        return replies

    def _at(self, block_hash: bytes) -> int:
        return next(height for height, one in enumerate(self.blocks) if one.header.hash == block_hash)

    def _version(self, payload: bytes) -> Sequence[Payload]:
        services = ServiceFlags.NODE_WITNESS | ServiceFlags.NODE_COMPACT_FILTERS | self._v2_service
        return Version(timestamp=0, nonce=1, services=services, user_agent=b"/paper/"), Verack()

    def _getheaders(self, payload: bytes) -> Sequence[Payload]:
        known = set(GetHeaders.parse(payload).locator)
        above = max((height for height, one in enumerate(self.blocks) if one.header.hash in known), default=0)
        return (Headers([one.header for one in self.blocks[above + 1 :][:2_000]]),)

    def _getcfheaders(self, payload: bytes) -> Sequence[Payload]:
        asked = GetCFHeaders.parse(payload)
        last = self._at(asked.stop_hash)
        before = self.heads[asked.start_height - 1] if asked.start_height else bytes(32)
        hashes = [double_sha256(one)[::-1] for one in self.filters[asked.start_height : last + 1]]
        return (CFHeaders(0, asked.stop_hash, before, hashes),)

    def _getcfilters(self, payload: bytes) -> Sequence[Payload]:
        asked = GetCFilters.parse(payload)
        heights = range(asked.start_height, self._at(asked.stop_hash) + 1)
        return [CFilter(0, self.blocks[one].header.hash, self.filters[one]) for one in heights]

    def _getdata(self, payload: bytes) -> Sequence[Payload]:
        wanted = GetData.parse(payload).items
        blocks = [one for one in wanted if one.type_code == InventoryType.MSG_WITNESS_BLOCK]
        found = [BlockPayload(self.blocks[self._at(one.hash)], True, check_validity=False) for one in blocks]
        found += [TxPayload(self.accepted[one.hash], True) for one in wanted if one.hash in self.accepted]
        missing = [item for item in wanted if item not in blocks and item.hash not in self.accepted]
        return [*found, NotFound(missing)] if missing else found
