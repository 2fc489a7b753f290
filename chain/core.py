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

from btclib.block import Block

from chain.filters import matches
from chain.headed import Server
from chain.line import believed
from chain.source import ChainFault, NotTaken, Seen, Tip
from taproot import Network

_FILTERS_AT_ONCE = 200
_BLOCK_WAIT_S = 120.0
_SCAN_WAIT_S = 3_600.0
"""For a look at all unspent coins, which takes minutes."""

_RATED = 3
"""So many of the newest blocks say what transactions pay."""

_CHAINS = {Network.MAINNET: "main"}
"""As it calls a network, where that is another name."""

_STARTING, _NO_FILTERS, _HAS_IT = -28, -1, -27
"""Its codes: it starts up; it has no index of filters; that transaction is in a block."""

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

    def __init__(self, file: Path, network: Network, url: str, login: Login) -> None:
        """ChainFault where it cannot be asked, or follows another chain."""
        from bitcoin_core_rpc import BitcoinCoreRpcClient

        self.where = url
        with self._said_plainly():
            self._client = (
                BitcoinCoreRpcClient(url, user=login.user, password=login.password)
                if login.cookie is None
                else BitcoinCoreRpcClient(url, cookie_path=login.cookie)
            )
        wanted = _CHAINS.get(network, network.value)
        self._network = network
        self._left, self._searched = dict[int, list[Seen]](), set[bytes]()
        if self._state()["chain"] != wanted:
            raise ChainFault(f"{url}: it follows another chain than {wanted}")
        super().__init__(file, network, url)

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
        return self._catch_up(lambda: int(self._state()["blocks"]), self._headers)

    def _headers(self, first: int, count: int) -> Sequence[bytes]:
        hashes = self._ask_all("getblockhash", [[height] for height in range(first, first + count)])
        said = self._ask_all("getblockheader", [[one, False] for one in hashes])
        with believed(self.where):
            return [bytes.fromhex(one) for one in said]

    # Blocks.

    def blocks(self, scripts: Sequence[bytes], first: int, last: int) -> Iterator[tuple[int, Sequence[Seen]]]:
        """The blocks of these heights that may hold one of the scripts; of those it pruned, what is left unspent."""
        for start in range(first, last + 1, _FILTERS_AT_ONCE):
            heights = self._matching(scripts, start, min(start + _FILTERS_AT_ONCE - 1, last))
            for height in heights:
                if height < self.stored_from:
                    left = self._unspent(scripts).get(height, ())
                    if left:
                        yield height, left
                else:
                    yield height, self._block(height)

    def _matching(self, scripts: Sequence[bytes], first: int, last: int) -> Sequence[int]:
        """All of them where it has no index of filters."""
        from bitcoin_core_rpc import RpcError

        heights = range(first, last + 1)
        calls = [("getblockfilter", [self._heads.hash_at(height).hex()]) for height in heights]
        with self._said_plainly():
            said = self._client.call_batch(calls)
        if all(isinstance(one, RpcError) and one.code == _NO_FILTERS for one in said):
            return heights
        self._raise_first(said)
        with believed(self.where):
            return [
                height
                for height, one in zip(heights, said, strict=True)
                if matches(self._heads.hash_at(height), bytes.fromhex(one["filter"]), scripts)
            ]

    def _block(self, height: int) -> Sequence[Seen]:
        wanted = self._heads.hash_at(height)
        said = self._ask("getblock", wanted.hex(), 0, wait_s=_BLOCK_WAIT_S)
        with believed(self.where):
            block = Block.parse(bytes.fromhex(said), check_validity=False)
            if block.header.hash != wanted:
                raise ChainFault(f"{self.where}: not the block asked for")
            block.assert_valid_structure()
            return tuple(Seen.of(tx) for tx in block.transactions)

    def _unspent(self, scripts: Sequence[bytes]) -> Mapping[int, Sequence[Seen]]:
        """By height: a pruned node has no old blocks, and still knows every unspent coin."""
        new = [one for one in scripts if one not in self._searched]
        if new:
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

    # Sending.

    def send(self, raw: bytes) -> None:
        """Have it pass a transaction on; one that it has already is not an error."""
        from bitcoin_core_rpc import RpcError

        with self._said_plainly():
            try:
                self._client.call("sendrawtransaction", [raw.hex()])
            except RpcError as error:
                if error.code != _HAS_IT:
                    # Its words stand between the address that the library names and the code.
                    reason = str(error).rpartition(f"{self.where}: ")[2].partition(" (rpc error")[0][:160]
                    raise NotTaken(f"the network refuses the transaction: {reason}") from None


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
