"""lnd on regtest over a `Btcd`, on loopback alone: a real Lightning node, driven by its REST interface.

`tests/peers/lnd/build` builds it. What it prints goes to `lnd.log` in its directory.
"""

from __future__ import annotations

import base64
import http.client
import json
import os
import re
import subprocess
import time
from collections.abc import Callable, Generator
from contextlib import closing
from pathlib import Path
from typing import Any, Self, TypeVar

from worlds.btcd import Btcd, free_port, peers, trusting

PATIENCE_S = 200
"""Long enough for a busy machine, and shorter than the clock that ends a test that hangs."""

_FLAGS = (
    "--bitcoin.regtest",
    "--bitcoin.node=btcd",
    "--bitcoin.defaultchanconfs=1",
    "--nobootstrap",
    "--noseedbackup",
    "--tlsdisableautofill",
    "--protocol.simple-taproot-chans",
    "--logging.file.disable",
    # lnd gathers work into batches, and a test would wait for each.
    "--channel-commit-interval=5ms",
    "--db.batch-commit-interval=10ms",
    # On a busy machine an answer may be late: lnd must neither stop nor hang up for that.
    "--healthcheck.chainbackend.attempts=0",
    "--no-disconnect-on-pong-failure",
    f"--http-header-timeout={PATIENCE_S}s",
)

Found = TypeVar("Found")


class LndError(Exception):
    """lnd refused a call, or a payment failed."""


def program() -> Path:
    """The binary that `ASSENT_LND` names, or that of `make peers`."""
    module = (Path(__file__).parents[1] / "peers" / "lnd" / "go.mod").read_text()
    [version] = re.findall(r"lightningnetwork/lnd (v\S+)", module)
    return Path(os.environ.get("ASSENT_LND") or peers() / version / "lnd")


def until(what: str, look: Callable[[], Found]) -> Found:
    """The first true thing that `look` returns. A node that refuses or does not listen means "not yet"."""
    end, trouble = time.monotonic() + PATIENCE_S, None
    while time.monotonic() < end:
        try:
            if found := look():
                return found
        except (LndError, OSError) as error:
            trouble = error
        time.sleep(0.1)
    raise AssertionError(f"waited in vain until {what}") from trouble


def txid_of(field: str) -> str:
    """A txid as explorers write it; lnd gives the reversed bytes in base64."""
    return base64.b64decode(field)[::-1].hex()


def confirm(btcd: Btcd, txid: str, blocks: int = 1) -> None:
    """Mine as soon as btcd has this transaction."""
    until(f"btcd has {txid}", lambda: txid in btcd("getrawmempool"))
    btcd.mine(blocks)


class Lnd:
    """One node with an empty wallet, until the block ends. `key` is its public key in hex."""

    key: str

    def __init__(self, root: Path, btcd: Btcd) -> None:
        assert btcd.certificate, "lnd needs Btcd(..., tls=True)"
        root.mkdir(parents=True, exist_ok=True)
        self.root, self.btcd, self.log = root, btcd, root / "lnd.log"

    # REST.

    def __call__(self, method: str, path: str, **fields: object) -> Any:
        """The answer to one call; fields that are bytes travel as base64."""
        with closing(self._line()) as line:
            return json.load(self._answer(line, method, path, fields))

    def stream(self, method: str, path: str, **fields: object) -> Generator[Any, None, None]:
        """The updates of a call that has several. The call is made when the first is asked for."""
        with closing(self._line()) as line:
            for said in map(json.loads, self._answer(line, method, path, fields)):
                if "error" in said:
                    raise LndError(f"{path}: {said['error']}")
                yield said["result"]

    def _line(self) -> http.client.HTTPSConnection:
        context = trusting(self.root / "tls.cert")
        return http.client.HTTPSConnection("127.0.0.1", self.rest_port, timeout=PATIENCE_S, context=context)

    def _answer(
        self, line: http.client.HTTPSConnection, method: str, path: str, fields: dict[str, object]
    ) -> http.client.HTTPResponse:
        body = json.dumps(fields, default=lambda raw: base64.b64encode(raw).decode()) if fields else None
        macaroon = (self.root / "admin.macaroon").read_bytes()
        line.request(method, path, body, {"Grpc-Metadata-macaroon": macaroon.hex()})
        answer = line.getresponse()
        if answer.status != http.client.OK:
            raise LndError(f"{path}: {answer.read().decode()}")
        return answer

    # Invoices.

    def invoice(self, sats: int, memo: str = "", **more: object) -> str:
        """A new BOLT 11 invoice; `more` are further fields of lnd's, such as `expiry` in seconds."""
        return str(self("POST", "/v1/invoices", value=sats, memo=memo, **more)["payment_request"])

    def decode(self, invoice: str) -> Any:
        """An invoice as lnd reads it: `destination`, `payment_hash`, `num_satoshis` and more."""
        return self("GET", f"/v1/payreq/{invoice}")

    def is_settled(self, invoice: str) -> bool:
        """Whether this invoice of its own was paid."""
        return bool(self("GET", f"/v1/invoice/{self.decode(invoice)['payment_hash']}")["state"] == "SETTLED")

    def pay(self, invoice: str) -> bytes:
        """Pay a neighbour's invoice, and return the preimage. LndError if it fails, or was paid before."""
        self.catch_up()  # a payer that is behind the chain offers a timeout that the payee refuses
        *_, last = self.stream("POST", "/v2/router/send", payment_request=invoice, timeout_seconds=PATIENCE_S)
        if last["status"] != "SUCCEEDED":
            raise LndError(f"not paid: {last['failure_reason']}")
        return bytes.fromhex(last["payment_preimage"])

    # Chain and channels.

    def catch_up(self) -> None:
        """Wait until it has worked through all blocks."""
        until("lnd has all blocks", lambda: self("GET", "/v1/getinfo")["synced_to_chain"])

    def address(self) -> str:
        """A new Taproot address of lnd's own wallet."""
        return str(self("GET", "/v1/newaddress?type=TAPROOT_PUBKEY")["address"])

    def channels(self) -> list[Any]:
        """Those that are open."""
        return list(self("GET", "/v1/channels")["channels"])

    def connect(self, peer: Lnd) -> None:
        """Make both ready to open a channel: connected, and with all blocks."""
        self("POST", "/v1/peers", addr={"pubkey": peer.key, "host": f"127.0.0.1:{peer.port}"}, perm=True)
        until("both are connected", lambda: self._knows(peer) and peer._knows(self))
        self.catch_up()
        peer.catch_up()

    def _knows(self, peer: Lnd) -> bool:
        return any(one["pub_key"] == peer.key for one in self("GET", "/v1/peers")["peers"])

    def open_channel(self, peer: Lnd, sats: int) -> None:
        """Open a channel with coins of the faucet, and wait until it can pay."""
        confirm(self.btcd, self.btcd.give(self.address(), 2 * sats))
        until("lnd has coins", lambda: int(self("GET", "/v1/balance/blockchain")["confirmed_balance"]) > sats)
        self.connect(peer)
        terms = {"local_funding_amount": sats, "private": True, "sat_per_vbyte": 2}
        point = self("POST", "/v1/channels", node_pubkey=bytes.fromhex(peer.key), **terms)
        confirm(self.btcd, txid_of(point["funding_txid_bytes"]))
        self.await_channel(peer)

    def await_channel(self, peer: Lnd) -> None:
        """Wait until it can pay this peer. A channel is "active" before the graph has it, and then payments fail."""
        until("the channel is active", lambda: self._has_channel(peer) and peer._has_channel(self))
        until("the graph has the channel", lambda: self("GET", f"/v1/graph/routes/{peer.key}/1000")["routes"])

    def _has_channel(self, peer: Lnd) -> bool:
        return any(one["active"] and one["remote_pubkey"] == peer.key for one in self.channels())

    # The process.

    def _start(self) -> None:
        self.port, self.rest_port = free_port(), free_port()
        options = {
            "lnddir": self.root,
            "adminmacaroonpath": self.root / "admin.macaroon",
            "listen": f"127.0.0.1:{self.port}",
            "restlisten": f"127.0.0.1:{self.rest_port}",
            "rpclisten": f"127.0.0.1:{free_port()}",
            "btcd.dir": self.root,
            "btcd.rpchost": f"127.0.0.1:{self.btcd.rpc_port}",
            "btcd.rpccert": self.btcd.certificate,
            "btcd.rpcuser": "u",
            "btcd.rpcpass": "p",
        }
        typed = [str(program()), *_FLAGS, *(f"--{name}={value}" for name, value in options.items())]
        with self.log.open("wb") as sink:
            self.process = subprocess.Popen(typed, stdin=subprocess.DEVNULL, stdout=sink, stderr=sink)

    def _is_up(self) -> bool:
        if self.process.poll() is not None:
            # lnd binds late, and another test may have taken a port that was free.
            said = self.log.read_text(errors="replace")
            if "address already in use" not in said:
                raise AssertionError(f"lnd did not start:\n{said[-2000:]}")
            self._start()
        return bool(self("GET", "/v1/state")["state"] == "SERVER_ACTIVE")

    def __enter__(self) -> Self:
        self._start()
        try:
            until(f"lnd is up ({self.log})", self._is_up)
            self.key = self("GET", "/v1/getinfo")["identity_pubkey"]
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *what: object) -> None:
        self.process.kill()  # nothing of it is used again
        self.process.wait()
