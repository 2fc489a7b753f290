"""A chain backend that uses Bitcoin Core's RPC. The node may be pruned, and a block filter index is optional.

Nothing is stored in Bitcoin Core: no wallet is needed, created or changed there.

The node's headers are verified, but it can lie about the blocks that it has pruned. A payment that was mined in such
a block is recognised only by its unspent change, or by a descendant's.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass
from decimal import Decimal
from http.client import HTTPConnection
from pathlib import Path
from statistics import median
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

from chain.blocks import transactions
from chain.connection import parsing_reply
from chain.connector import DIRECT, Connector
from chain.filter_cache import FilterCache
from chain.filters import matches
from chain.headed import Server
from chain.source import SILENT, ChainFault, ChainTx, NoEvidence, NotTaken, Reporter, Step, Tip
from chain.tls import client_context
from taproot import Network, OutPoint

if TYPE_CHECKING:
    from urllib.request import Request

    from bitcoin_core_rpc import HttpTransport

_FILTERS_AT_ONCE = 12
"""Filters per RPC batch. A reply may have 8 MB; in hex, a usual filter has 50 kB and the largest possible 600 kB."""

_BLOCK_WAIT_S = 120.0
_SCAN_WAIT_S = 3_600.0
"""The timeout for `scantxoutset`, which takes minutes."""

_FEE_SAMPLE_BLOCKS = 3
"""The number of recent blocks that the fee rate estimate is based on."""

_CHAINS = {Network.MAINNET: "main"}
"""Bitcoin Core's chain names, where they differ from ours."""

_STARTING, _NO_FILTER, _ALREADY_CONFIRMED = -28, -1, -27
"""RPC error codes: warming up, filter index missing or still building, and transaction already confirmed."""

_REJECTED = (-22, -25, -26)
"""The `sendrawtransaction` error codes that mean rejection. Other codes leave the outcome unknown."""

_UNKNOWN = b""
"""Marks a filter that the node does not have. A real filter is never empty, since it starts with a count."""

_LONG_SCAN = 100
_NO_INDEX = (
    "has no block filter index, so every block is read whole and a first scan of mainnet takes hours; "
    "set blockfilterindex=1 in bitcoin.conf"
)

_MAX_OUTPUTS = 100_000
"""An upper bound on the number of outputs in a transaction."""

_ADVICE = {
    401: "wrong user, password or cookie",
    403: "RPC access from this machine is not allowed; check rpcallowip in bitcoin.conf",
}


@dataclass(frozen=True, slots=True)
class Login:
    """RPC credentials: the cookie file that Bitcoin Core writes at each start, or a user and password."""

    cookie: Path | None = None
    user: str = ""
    password: str = ""

    def __repr__(self) -> str:
        return "Login(...)"


class Core(Server):
    """A `chain.source.Source` backed by Bitcoin Core's RPC."""

    checks_witnesses = True

    def __init__(
        self,
        file: Path,
        network: Network,
        url: str,
        login: Login,
        connector: Connector = DIRECT,
        reporter: Reporter = SILENT,
    ) -> None:
        """Connect to the node. Raise ChainFault if it is unreachable or on another network."""
        from bitcoin_core_rpc import BitcoinCoreRpcClient

        self.where, transport = url, transport_for(url, connector)
        with self._as_chain_fault():
            self._client = (
                BitcoinCoreRpcClient(url, user=login.user, password=login.password, transport=transport)
                if login.cookie is None
                else BitcoinCoreRpcClient(url, cookie_path=login.cookie, transport=transport)
            )
        wanted = _CHAINS.get(network, network.value)
        self._network = network
        self._utxos_by_height, self._searched = dict[int, list[ChainTx]](), set[bytes]()
        self._searched_at: tuple[Tip, int] | None = None
        self._filters, self._warned = FilterCache(), False
        if self._state()["chain"] != wanted:
            raise ChainFault(f"{url}: the node follows another chain, not {wanted}")
        super().__init__(file, network, url, reporter)

    @contextmanager
    def _as_chain_fault(self) -> Iterator[None]:
        from bitcoin_core_rpc import CookieNotFoundError, FetchError, HttpError, RpcError

        try:
            yield
        except CookieNotFoundError:
            raise ChainFault(
                f"{self.where}: no cookie file; check that Bitcoin Core is running and uses this data directory"
            ) from None
        except HttpError as error:
            raise ChainFault(f"{self.where}: {_ADVICE.get(error.status, f'HTTP {error.status}')}") from None
        except RpcError as error:
            text = "it is starting up; try again soon" if error.code == _STARTING else str(error)[:160]
            raise ChainFault(f"{self.where}: {text}") from None
        except (FetchError, ValueError, OSError) as error:
            raise ChainFault(f"{self.where}: {' '.join(str(error).split())[:160]}") from None

    def _call(self, method: str, *params: object, wait_s: float | None = None) -> Any:
        with self._as_chain_fault():
            return self._client.call(method, list(params), request_timeout=wait_s)

    def _call_batch(self, method: str, params: Sequence[Sequence[object]]) -> list[Any]:
        """Call `method` once per entry of `params`, in one batch. Raise ChainFault for the first error."""
        with self._as_chain_fault():
            replies = self._client.call_batch([(method, list(arguments)) for arguments in params])
        self._raise_first(replies)
        return replies

    def _raise_first(self, replies: Sequence[object]) -> None:
        """Raise ChainFault for the first error among a batch's replies."""
        with self._as_chain_fault():
            for reply in replies:
                if isinstance(reply, Exception):
                    raise reply

    def _state(self) -> Mapping[str, Any]:
        state = self._call("getblockchaininfo")
        with parsing_reply(self.where):
            self.stored_from = int(state.get("pruneheight") or 0)
            if state["initialblockdownload"] and self._network is not Network.REGTEST:
                raise ChainFault(
                    f"{self.where}: the node is still in initial block download, at block {state['blocks']}"
                )
            return {"chain": str(state["chain"]), "blocks": int(state["blocks"])}

    # Headers.

    def follow(self) -> Tip:
        """Sync headers up to the node's best block and return the tip."""
        tip = self._catch_up(lambda: int(self._state()["blocks"]), self._headers)
        self._filters.expire(tip.hash)
        if (tip, self.stored_from) != self._searched_at:  # the last UTXO scan is outdated
            self._utxos_by_height, self._searched, self._searched_at = {}, set(), (tip, self.stored_from)
        return tip

    def warnings(self) -> Sequence[str]:
        """Return warnings if the node has no filter index or is pruned."""
        tip, warnings = self._header_store.height, []
        if self._fetch_filters(range(tip, tip + 1)) == [_UNKNOWN]:
            warnings.append(f"{self.where} {_NO_INDEX}")
        if self.stored_from:
            warnings.append(
                f"{self.where} is pruned: before block {self.stored_from} it knows only unspent coins"
            )
        return warnings

    def _headers(self, first: int, count: int) -> Sequence[bytes]:
        hashes = self._call_batch("getblockhash", [[height] for height in range(first, first + count)])
        replies = self._call_batch("getblockheader", [[hex_text, False] for hex_text in hashes])
        with parsing_reply(self.where):
            return [bytes.fromhex(hex_text) for hex_text in replies]

    # Blocks.

    def blocks(
        self, scripts: Sequence[bytes], first: int, last: int
    ) -> Iterator[tuple[int, Sequence[ChainTx]]]:
        """Yield (height, transactions) for each block from `first` to `last` that may involve `scripts`.

        If the node has pruned a block, only the block's still unspent outputs to `scripts` are reported.
        """
        for start in range(first, last + 1, _FILTERS_AT_ONCE):
            heights = range(start, min(start + _FILTERS_AT_ONCE, last + 1))
            filters = self._filters.get(heights, self._header_store.hash_at, self._fetch_filters)
            if _UNKNOWN in filters and self._header_store.height - start > _LONG_SCAN and not self._warned:
                self._warned = True
                self._reporter.warn(f"{self.where} {_NO_INDEX}")
            for height, data in zip(heights, filters, strict=True):
                with parsing_reply(self.where):
                    may_match = data == _UNKNOWN or matches(self._header_store.hash_at(height), data, scripts)
                if may_match and height >= self.stored_from:
                    yield height, self._block(height)
                elif may_match and (unspent := self._unspent(scripts).get(height)):
                    yield height, unspent
            self._reporter.progress(Step.BLOCKS, heights[-1], self._header_store.height)

    def whole_blocks(self, first: int, last: int) -> Iterator[tuple[int, Sequence[ChainTx]]] | None:
        """Return every block of these heights, in order, or None if one is pruned."""
        if first < self.stored_from:
            return None
        return ((height, self._block(height)) for height in range(first, last + 1))

    def unlisted(self, coins: Mapping[OutPoint, bytes]) -> set[OutPoint]:
        """Return those of `coins` whose script a UTXO scan at the current tip looked for without finding them."""
        listed = {
            OutPoint(tx.txid, vout)
            for found in self._utxos_by_height.values()
            for tx in found
            for vout, (script, _) in enumerate(tx.pays)
            if script
        }
        return {point for point, script in coins.items() if script in self._searched} - listed

    def _fetch_filters(self, heights: range) -> list[bytes]:
        from bitcoin_core_rpc import RpcError

        calls = [("getblockfilter", [self._header_store.hash_at(height).hex()]) for height in heights]
        with self._as_chain_fault():
            replies = self._client.call_batch(calls)
        replies = [
            None if isinstance(reply, RpcError) and reply.code == _NO_FILTER else reply for reply in replies
        ]
        self._raise_first(replies)
        with parsing_reply(self.where):
            return [_UNKNOWN if reply is None else bytes.fromhex(reply["filter"]) for reply in replies]

    def _block(self, height: int) -> Sequence[ChainTx]:
        block_hash = self._header_store.hash_at(height)
        reply = self._call("getblock", block_hash.hex(), 0, wait_s=_BLOCK_WAIT_S)
        with parsing_reply(self.where):
            return transactions(bytes.fromhex(reply), block_hash)

    def _unspent(self, scripts: Sequence[bytes]) -> Mapping[int, Sequence[ChainTx]]:
        """Return the unspent outputs of `scripts` as stand-in transactions, grouped by block height.

        This searches the UTXO set, so it also finds outputs in blocks that the node has pruned.
        """
        new = [script for script in scripts if script not in self._searched]
        if new:
            self._reporter.warn(
                f"{self.where} is pruned: searching its UTXO set, which takes minutes on mainnet"
            )
            descriptors = [{"desc": f"raw({script.hex()})"} for script in new]
            reply = self._call("scantxoutset", "start", descriptors, wait_s=_SCAN_WAIT_S)
            with parsing_reply(self.where):
                if not reply["success"]:
                    raise ChainFault(f"{self.where}: the UTXO set scan was aborted")
                for height, tx in _utxos_as_transactions(reply["unspents"]):
                    self._utxos_by_height.setdefault(height, []).append(tx)
            self._searched.update(new)
        return self._utxos_by_height

    def rate(self) -> float:
        """Return the median of the newest blocks' average fee rates (sat/vB)."""
        tip = self._header_store.height
        fields = ["totalfee", "total_weight"]
        heights = range(max(1, tip - _FEE_SAMPLE_BLOCKS + 1), tip + 1)
        blocks = self._call_batch("getblockstats", [[height, fields] for height in heights])
        with parsing_reply(self.where):
            rates = [
                4 * int(stats["totalfee"]) / int(stats["total_weight"])
                for stats in blocks
                if stats["total_weight"]
            ]
            return median(rates) if rates else 0.0

    def least_rate_kvb(self) -> int:
        """Return the fee rate (sat/kvB) below which the node's mempool rejects transactions, or 0 if unknown."""
        try:
            reply = self._call("getmempoolinfo")
            with parsing_reply(self.where):
                return int(Decimal(reply["mempoolminfee"]) * 100_000_000)
        except (
            ChainFault
        ):  # its `rpcwhitelist` may not have this call, and a rejection comes with its reason anyway
            return 0

    # Sending.

    def send(self, raw: bytes) -> None:
        """Broadcast a transaction. A transaction that the node already has counts as accepted."""
        from bitcoin_core_rpc import RpcError

        try:
            with self._as_chain_fault():
                try:
                    self._client.call("sendrawtransaction", [raw.hex()])
                except RpcError as error:
                    if error.code in _REJECTED:
                        # The library's message has the node's reason between the URL and the error code.
                        reason = str(error).rpartition(f"{self.where}: ")[2].partition(" (rpc error")[0][:160]
                        raise NotTaken(f"the network refuses the transaction: {reason}") from None
                    if error.code != _ALREADY_CONFIRMED:
                        raise
        except NotTaken:
            raise
        except ChainFault as fault:  # the request may have arrived, and only its reply been lost
            raise NoEvidence(str(fault)) from None

    def offer_package(self, parent: bytes, child: bytes) -> None:
        """Broadcast a transaction with a child that pays for it. Bitcoin Core relays such a pair from version 28 on."""
        reply = self._call("submitpackage", [parent.hex(), child.hex()])
        with parsing_reply(self.where):
            result = str(reply["package_msg"])
        if result != "success":
            raise NotTaken(f"the network refuses the package: {result[:160]}")


def _utxos_as_transactions(unspents: Sequence[Mapping[str, Any]]) -> Iterator[tuple[int, ChainTx]]:
    coins: dict[tuple[int, bytes, bool], dict[int, tuple[bytes, int]]] = {}
    for utxo in unspents:
        key = int(utxo["height"]), bytes.fromhex(utxo["txid"])[::-1], bool(utxo.get("coinbase"))
        vout, sats = int(utxo["vout"]), int(Decimal(utxo["amount"]) * 100_000_000)
        if not 0 <= vout < _MAX_OUTPUTS:
            raise ValueError(f"output index {vout} is out of range")
        coins.setdefault(key, {})[vout] = bytes.fromhex(utxo["scriptPubKey"]), sats
    for (height, txid, minted), outputs in coins.items():
        yield height, ChainTx.from_utxos(txid, outputs, minted=minted)


# Carries the HTTP requests of Bitcoin Core's RPC through a SOCKS5 proxy, which its client library cannot do.


def transport_for(url: str, connector: Connector) -> HttpTransport:
    """Return the function that sends HTTP requests to the RPC server at `url`, via the SOCKS5 proxy if needed."""
    from bitcoin_core_rpc import DEFAULT_MAX_BODY_SIZE, urlopen_transport

    parts = urlsplit(url)
    secure = parts.scheme == "https"
    host, port = parts.hostname or "", parts.port or (443 if secure else 80)
    if not connector.proxy_for(host):
        return urlopen_transport

    def transport(request: Request, timeout_s: float) -> tuple[int, bytes]:
        with closing(HTTPConnection(host, port)) as connection:
            connection.sock = connector.connect(host, port, connector.timeout_s(host, timeout_s))
            if secure:
                connection.sock = client_context().wrap_socket(connection.sock, server_hostname=host)
            connection.request("POST", request.selector or "/", request.data, dict(request.header_items()))
            reply = connection.getresponse()
            return reply.status, reply.read(DEFAULT_MAX_BODY_SIZE + 1)  # the library refuses a longer one

    return transport
