"""The chain from one's own Bitcoin Core, by its RPC: pruned or not, with an index of block filters or without.

Nothing is kept in it: no wallet there is needed, made or changed.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from decimal import Decimal
from pathlib import Path
from statistics import median
from typing import Any

from chain.blocks import transactions
from chain.connection import believed
from chain.connector import DIRECT, Connector
from chain.filter_cache import FilterCache
from chain.filters import matches
from chain.headed import Server
from chain.rpc_transport import transport_for
from chain.source import SILENT, ChainFault, NoEvidence, NotTaken, Reporter, Seen, Step, Tip
from taproot import Network

_FILTERS_AT_ONCE = 12
"""The client reads replies of up to 8 MB. A usual filter has 50 kB in hex, and the largest possible one 600 kB."""

_BLOCK_WAIT_S = 120.0
_SCAN_WAIT_S = 3_600.0
"""For a look at all unspent coins, which takes minutes."""

_RATED = 3
"""So many of the newest blocks say what transactions pay."""

_CHAINS = {Network.MAINNET: "main"}
"""As it calls a network, where that is another name."""

_STARTING, _NO_FILTER, _HAS_IT = -28, -1, -27
"""Its codes: it starts up; it has no filter index, or is still building it; that transaction is in a block."""

_REJECTED = (-22, -25, -26)
"""The codes with which `sendrawtransaction` judges the transaction; others say nothing about it."""

_UNKNOWN = b""
"""Stands for a filter that the node does not have; a real one has its count at least."""

_LONG_SCAN = 100
_NO_INDEX = (
    "has no block filter index, so every block is read whole and a first scan of mainnet takes hours; "
    "set blockfilterindex=1 in bitcoin.conf"
)

_MOST_COINS = 100_000
"""No transaction has more outputs."""

_ADVICE = {
    401: "wrong user, password or cookie",
    403: "it does not let this machine ask (rpcallowip)",
}


@dataclass(frozen=True, slots=True)
class Login:
    """By the cookie file that it writes at each start, or by user and password."""

    cookie: Path | None = None
    user: str = ""
    password: str = ""

    def __repr__(self) -> str:
        return "Login(...)"


class Core(Server):
    """See `chain.source.Source`."""

    def __init__(
        self,
        file: Path,
        network: Network,
        url: str,
        login: Login,
        connector: Connector = DIRECT,
        reporter: Reporter = SILENT,
    ) -> None:
        """ChainFault where it cannot be asked, or follows another chain."""
        from bitcoin_core_rpc import BitcoinCoreRpcClient

        self.where, transport = url, transport_for(url, connector)
        with self._said_plainly():
            self._client = (
                BitcoinCoreRpcClient(url, user=login.user, password=login.password, transport=transport)
                if login.cookie is None
                else BitcoinCoreRpcClient(url, cookie_path=login.cookie, transport=transport)
            )
        wanted = _CHAINS.get(network, network.value)
        self._network = network
        self._left, self._searched = dict[int, list[Seen]](), set[bytes]()
        self._filters, self._warned = FilterCache(), False
        if self._state()["chain"] != wanted:
            raise ChainFault(f"{url}: it follows another chain than {wanted}")
        super().__init__(file, network, url, reporter)

    @contextmanager
    def _said_plainly(self) -> Iterator[None]:
        from bitcoin_core_rpc import CookieNotFoundError, FetchError, HttpError, RpcError

        try:
            yield
        except CookieNotFoundError:
            raise ChainFault(
                f"{self.where}: no cookie file: it is off, or has another data directory"
            ) from None
        except HttpError as error:
            raise ChainFault(f"{self.where}: {_ADVICE.get(error.status, f'HTTP {error.status}')}") from None
        except RpcError as error:
            text = "it is starting up; try again soon" if error.code == _STARTING else str(error)[:160]
            raise ChainFault(f"{self.where}: {text}") from None
        except (FetchError, ValueError, OSError) as error:
            raise ChainFault(f"{self.where}: {' '.join(str(error).split())[:160]}") from None

    def _ask(self, method: str, *params: object, wait_s: float | None = None) -> Any:
        with self._said_plainly():
            return self._client.call(method, list(params), request_timeout=wait_s)

    def _ask_all(self, method: str, params: Sequence[Sequence[object]]) -> list[Any]:
        """The same of each, in one go; the first error is raised."""
        with self._said_plainly():
            said = self._client.call_batch([(method, list(one)) for one in params])
        self._raise_first(said)
        return said

    def _raise_first(self, said: Sequence[object]) -> None:
        """Errors stand among the answers."""
        with self._said_plainly():
            for one in said:
                if isinstance(one, Exception):
                    raise one

    def _state(self) -> Mapping[str, Any]:
        state = self._ask("getblockchaininfo")
        with believed(self.where):
            self.stored_from = int(state.get("pruneheight") or 0)
            if state["initialblockdownload"] and self._network is not Network.REGTEST:
                raise ChainFault(f"{self.where}: it still reads the chain: {state['blocks']} blocks so far")
            return {"chain": str(state["chain"]), "blocks": int(state["blocks"])}

    # Headers.

    def follow(self) -> Tip:
        """Ask for the newest block, and the headers up to it."""
        tip = self._catch_up(lambda: int(self._state()["blocks"]), self._headers)
        self._filters.expire(tip.hash)
        return tip

    def warnings(self) -> Sequence[str]:
        """Say if the node has no filter index, or is pruned."""
        tip, warnings = self._heads.height, []
        if self._fetch_filters(range(tip, tip + 1)) == [_UNKNOWN]:
            warnings.append(f"{self.where} {_NO_INDEX}")
        if self.stored_from:
            warnings.append(
                f"{self.where} is pruned: before block {self.stored_from} it knows only unspent coins"
            )
        return warnings

    def _headers(self, first: int, count: int) -> Sequence[bytes]:
        hashes = self._ask_all("getblockhash", [[height] for height in range(first, first + count)])
        said = self._ask_all("getblockheader", [[one, False] for one in hashes])
        with believed(self.where):
            return [bytes.fromhex(one) for one in said]

    # Blocks.

    def blocks(self, scripts: Sequence[bytes], first: int, last: int) -> Iterator[tuple[int, Sequence[Seen]]]:
        """The blocks of these heights that may hold one of the scripts; of those it pruned, what is left unspent."""
        for start in range(first, last + 1, _FILTERS_AT_ONCE):
            heights = range(start, min(start + _FILTERS_AT_ONCE, last + 1))
            filters = self._filters.get(heights, self._heads.hash_at, self._fetch_filters)
            if _UNKNOWN in filters and self._heads.height - start > _LONG_SCAN and not self._warned:
                self._warned = True
                self._reporter.warn(f"{self.where} {_NO_INDEX}")
            for height, data in zip(heights, filters, strict=True):
                with believed(self.where):
                    may_match = data == _UNKNOWN or matches(self._heads.hash_at(height), data, scripts)
                if may_match and height >= self.stored_from:
                    yield height, self._block(height)
                elif may_match and (left := self._unspent(scripts).get(height)):
                    yield height, left
            self._reporter.progress(Step.BLOCKS, heights[-1], self._heads.height)

    def _fetch_filters(self, heights: range) -> list[bytes]:
        from bitcoin_core_rpc import RpcError

        calls = [("getblockfilter", [self._heads.hash_at(height).hex()]) for height in heights]
        with self._said_plainly():
            replies = self._client.call_batch(calls)
        replies = [
            None if isinstance(reply, RpcError) and reply.code == _NO_FILTER else reply for reply in replies
        ]
        self._raise_first(replies)
        with believed(self.where):
            return [_UNKNOWN if reply is None else bytes.fromhex(reply["filter"]) for reply in replies]

    def _block(self, height: int) -> Sequence[Seen]:
        block_hash = self._heads.hash_at(height)
        reply = self._ask("getblock", block_hash.hex(), 0, wait_s=_BLOCK_WAIT_S)
        with believed(self.where):
            return transactions(bytes.fromhex(reply), block_hash)

    def _unspent(self, scripts: Sequence[bytes]) -> Mapping[int, Sequence[Seen]]:
        """By height: a pruned node has no old blocks, and still knows every unspent coin."""
        new = [one for one in scripts if one not in self._searched]
        if new:
            self._reporter.warn(
                f"{self.where} is pruned: searching its UTXO set, which takes minutes on mainnet"
            )
            wanted = [{"desc": f"raw({one.hex()})"} for one in new]
            said = self._ask("scantxoutset", "start", wanted, wait_s=_SCAN_WAIT_S)
            with believed(self.where):
                if not said["success"]:
                    raise ChainFault(f"{self.where}: its search for coins was broken off")
                for height, seen in _left_over(said["unspents"]):
                    self._left.setdefault(height, []).append(seen)
            self._searched.update(new)
        return self._left

    def rate(self) -> float:
        """What transactions paid on average in the middle one of the newest blocks."""
        tip = self._heads.height
        asked = ["totalfee", "total_weight"]
        heights = range(max(1, tip - _RATED + 1), tip + 1)
        said = self._ask_all("getblockstats", [[height, asked] for height in heights])
        with believed(self.where):
            rates = [
                4 * int(one["totalfee"]) / int(one["total_weight"]) for one in said if one["total_weight"]
            ]
            return median(rates) if rates else 0.0

    def least_rate_kvb(self) -> int:
        """Return the rate below which the node's mempool rejects transactions."""
        try:
            reply = self._ask("getmempoolinfo")
            with believed(self.where):
                return int(Decimal(reply["mempoolminfee"]) * 100_000_000)
        except (
            ChainFault
        ):  # its `rpcwhitelist` may not have this call, and a rejection comes with its reason anyway
            return 0

    # Sending.

    def send(self, raw: bytes) -> None:
        """Broadcast a transaction; one that the node has already counts as accepted."""
        from bitcoin_core_rpc import RpcError

        try:
            with self._said_plainly():
                try:
                    self._client.call("sendrawtransaction", [raw.hex()])
                except RpcError as error:
                    if error.code in _REJECTED:
                        # Its words stand between the address that the library names and the code.
                        reason = str(error).rpartition(f"{self.where}: ")[2].partition(" (rpc error")[0][:160]
                        raise NotTaken(f"the network refuses the transaction: {reason}") from None
                    if error.code != _HAS_IT:
                        raise
        except NotTaken:
            raise
        except ChainFault as fault:  # the request may have arrived, and only its reply been lost
            raise NoEvidence(str(fault)) from None


def _left_over(unspents: Sequence[Mapping[str, Any]]) -> Iterator[tuple[int, Seen]]:
    coins: dict[tuple[int, bytes, bool], dict[int, tuple[bytes, int]]] = {}
    for one in unspents:
        key = int(one["height"]), bytes.fromhex(one["txid"])[::-1], bool(one.get("coinbase"))
        vout, sats = int(one["vout"]), int(Decimal(one["amount"]) * 100_000_000)
        if not 0 <= vout < _MOST_COINS:
            raise ValueError(f"an output of index {vout}")
        coins.setdefault(key, {})[vout] = bytes.fromhex(one["scriptPubKey"]), sats
    for (height, txid, minted), those in coins.items():
        yield height, Seen.left_over(txid, those, minted=minted)
