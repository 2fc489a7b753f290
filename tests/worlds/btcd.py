"""A real btcd node on loopback, with compact block filters and RPC for mining.

`make peers` builds it. btcd discards its regtest chain at each start.
"""

from __future__ import annotations

import base64
import json
import os
import ssl
import subprocess
import time
import urllib.request
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any, Self

from btclib.script.witness import Witness
from btclib.tx import OutPoint, Tx, TxIn, TxOut
from worlds.ports import free_port

MINER = "bcrt1pzfahdtfmx7zflc0dd4eqrrpwan5j2ut6gpfhyxsdxpxasf3dz5sqsja65d"

FAUCET = "bcrt1qft5p2uhsdcdc3l2ua4ap5qqfg4pjaqlp250x7us7a8qqhrxrxfsqseac85"
"""The P2WSH address of OP_TRUE. `Btcd.give` spends block rewards sent here without a key."""

_OP_TRUE = b"\x51"


def peers() -> Path:
    """Return the output directory of `make peers`."""
    cache = os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache"
    return Path(cache) / "assent" / "peers"


def program() -> Path:
    """Return the path of btcd: `ASSENT_BTCD`, or the binary from `make peers`."""
    return Path(os.environ.get("ASSENT_BTCD") or peers() / "btcd")


def trusting(certificate: Path) -> ssl.SSLContext:
    """Return a TLS context that trusts only this certificate. Raise OSError if the file does not exist yet."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(certificate)
    return context


def _result(method: str, said: Any) -> Any:
    if said.get("error"):
        raise RuntimeError(f"{method}: {said['error']}")
    return said["result"]


class Btcd:
    """A btcd process, used as a context manager. Set `tls` for lnd, which cannot use plain RPC."""

    def __init__(
        self,
        root: Path,
        address: str = MINER,
        *,
        tls: bool = False,
        network: str = "regtest",
        more: Sequence[str] = (),
        speaks_v2: bool = True,
    ) -> None:
        root.mkdir(parents=True, exist_ok=True)
        (root / "btcd.conf").write_text("")
        self.rpc_port, self.port = free_port(), free_port()
        self.certificate = root / "rpc.cert" if tls else None
        self._rewards_given = 0
        options = {
            "configfile": root / "btcd.conf",
            "datadir": root / "data",
            "logdir": root / "logs",
            "listen": f"127.0.0.1:{self.port}",
            "rpclisten": f"127.0.0.1:{self.rpc_port}",
            "rpcuser": "u",
            "rpcpass": "p",
            "miningaddr": address,
            "trickleinterval": "100ms",
        }
        flags = ["--nodnsseed", "--rejectnonstd", "--txindex", *more]
        flags += ["--v2transport"] if speaks_v2 else []
        flags += [] if network == "mainnet" else [f"--{network}"]
        if network != "regtest":  # prevent outbound connections: the only peer is a closed local port
            options["connect"] = f"127.0.0.1:{free_port()}"
            del options["miningaddr"]
        flags += [f"--rpccert={self.certificate}", f"--rpckey={root / 'rpc.key'}"] if tls else ["--notls"]
        typed = [str(program()), *flags, *(f"--{name}={value}" for name, value in options.items())]
        quiet = subprocess.DEVNULL
        self.process = subprocess.Popen(typed, stdin=quiet, stdout=quiet, stderr=quiet)

    @property
    def where(self) -> str:
        return f"127.0.0.1:{self.port}"

    def __call__(self, method: str, *params: object) -> Any:
        return _result(method, self._post({"jsonrpc": "1.0", "id": 1, "method": method, "params": params}))

    def each(self, method: str, firsts: Iterable[object]) -> list[Any]:
        """Call a method once for each parameter, in one request. A TLS handshake costs more than most calls."""
        calls = [{"jsonrpc": "2.0", "id": 1, "method": method, "params": [first]} for first in firsts]
        return [_result(method, said) for said in self._post(calls)] if calls else []

    def txids_after(self, height: int, tip: int) -> list[str]:
        """Return the transactions of the blocks after `height` up to `tip`, without the coinbases."""
        blocks = self.each("getblock", self.each("getblockhash", range(height + 1, tip + 1)))
        return [txid for block in blocks for txid in block["tx"][1:]]

    def _post(self, request: object) -> Any:
        body = json.dumps(request).encode()
        scheme, context = ("https", trusting(self.certificate)) if self.certificate else ("http", None)
        ask = urllib.request.Request(f"{scheme}://127.0.0.1:{self.rpc_port}/", body)
        ask.add_header("Authorization", "Basic " + base64.b64encode(b"u:p").decode())
        with urllib.request.urlopen(ask, timeout=600, context=context) as answer:
            return json.load(answer)

    def mine(self, blocks: int) -> None:
        self("generate", blocks)

    def give(self, address: str, sats: int, coins: int = 1, fee_sats: int = 500) -> str:
        """Pay `coins` outputs, up to 10 BTC in all, from the next reward mined to `FAUCET`. Return the txid."""
        self._rewards_given += 1
        reward = self("getblock", self("getblockhash", self._rewards_given))["tx"][0]
        rest_sats = round(self("gettxout", reward, 0)["value"] * 1e8) - (sats + fee_sats) * coins
        coin = TxIn(OutPoint(reward, 0), script_witness=Witness([_OP_TRUE]))
        outputs = [*[TxOut.from_address(sats, address)] * coins, TxOut.from_address(rest_sats, FAUCET)]
        return str(self("sendrawtransaction", Tx(2, 0, [coin], outputs).serialize(True).hex()))

    def restart_faucet(self) -> None:
        """Have `give` spend new rewards, on a chain whose blocks so far were not mined to `FAUCET`."""
        self._rewards_given = self("getblockcount")
        self.mine(101)

    def undo(self, height: int) -> None:
        """Invalidate the block at this height and all later ones."""
        self("invalidateblock", self("getblockhash", height))

    def __enter__(self) -> Self:
        for _ in range(1200):
            try:
                self("getblockcount")
                return self
            except OSError:
                if self.process.poll() is not None:
                    break
                time.sleep(0.1)
        self.process.kill()
        self.process.wait()
        raise AssertionError("btcd did not start")

    def __exit__(self, *what: object) -> None:
        self.process.terminate()
        self.process.wait(30)
