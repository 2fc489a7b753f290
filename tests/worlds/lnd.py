"""A real lnd node on regtest over `Btcd`, on loopback, driven through its REST interface.

`tests/peers/lnd/build` builds it. Its output goes to `lnd.log` in its directory.
"""

from __future__ import annotations

import base64
import http.client
import json
import os
import re
import shlex
import signal
import subprocess
from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import closing, contextmanager
from hashlib import sha256
from pathlib import Path
from typing import Any, Self

from worlds.btcd import Btcd, free_port, peers, trusting
from worlds.waiting import PATIENCE_S, polls

TAPROOT = "--protocol.simple-taproot-chans"

_FLAGS = (
    "--bitcoin.regtest",
    "--bitcoin.node=btcd",
    "--bitcoin.defaultchanconfs=1",
    "--nobootstrap",
    "--noseedbackup",
    "--tlsdisableautofill",
    "--logging.file.disable",
    # lnd batches its work, and tests would wait for each batch.
    "--channel-commit-interval=5ms",
    "--db.batch-commit-interval=10ms",
    # Replies can be late on a busy machine; lnd must not exit or disconnect because of that.
    "--healthcheck.chainbackend.attempts=0",
    "--no-disconnect-on-pong-failure",
    f"--http-header-timeout={PATIENCE_S}s",
)


class LndError(Exception):
    """lnd refused a call, or a payment failed."""


def version() -> str:
    """Return the version of lnd that `make peers` builds."""
    module = (Path(__file__).parents[1] / "peers" / "lnd" / "go.mod").read_text()
    [pinned] = re.findall(r"lightningnetwork/lnd (v\S+)", module)
    return str(pinned)


def program() -> Path:
    """Return the path of lnd: `ASSENT_LND`, or the binary from `make peers`."""
    return Path(os.environ.get("ASSENT_LND") or peers() / version() / "lnd")


def until[Found](what: str, look: Callable[[], Found]) -> Found:
    """Poll `look` and return its first true result, retrying after `LndError` and `OSError`."""
    errors: list[Exception] = []
    for _ in polls(lambda: f"waited until {what}; last error: {errors[-1:]}"):
        try:
            if found := look():
                break
        except (LndError, OSError) as error:
            errors[:] = [error]
    return found


def txid_of(field: str) -> str:
    """Convert a txid from lnd's format (reversed bytes in base64) to the usual hex."""
    return base64.b64decode(field)[::-1].hex()


def confirm(btcd: Btcd, txid: str, blocks: int = 1) -> None:
    """Wait until the transaction is in btcd's mempool, then mine."""
    until(f"btcd has {txid}", lambda: txid in btcd("getrawmempool"))
    btcd.mine(blocks)


class Lnd:
    """An lnd process with an empty wallet, used as a context manager. `key` is its public key in hex."""

    key: str

    def __init__(
        self, root: Path, btcd: Btcd, flags: Sequence[str] = (TAPROOT,), announces: bool = False
    ) -> None:
        assert btcd.certificate, "lnd needs Btcd(..., tls=True)"
        root.mkdir(parents=True, exist_ok=True)
        self.root, self.btcd, self.log = root, btcd, root / "lnd.log"
        self.database = root / "data" / "graph" / "regtest" / "channel.db"
        self._flags, self._announces = (*_FLAGS, *flags), announces

    def typed(self, line: str) -> Any:
        """Run a line that starts with `lncli` as this node's owner, and return the JSON that it prints."""
        name, *words = shlex.split(line)
        node = f"--lnddir={self.root}", f"--macaroonpath={self.root / 'admin.macaroon'}"
        command = [program().with_name(name), *node, f"--rpcserver=127.0.0.1:{self.rpc_port}", *words]
        done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_S, check=False)
        if done.returncode:
            raise LndError(done.stderr)
        return json.loads(done.stdout)

    # REST.

    def __call__(self, method: str, path: str, **fields: object) -> Any:
        """Make one REST call and return the reply. Fields of type bytes are sent as base64."""
        with closing(self._line()) as line:
            return json.load(self._answer(line, method, path, fields))

    def stream(self, method: str, path: str, **fields: object) -> Generator[Any]:
        """Yield the updates of a streaming call. The call starts on the first iteration."""
        with closing(self._line()) as line:
            for said in map(json.loads, self._answer(line, method, path, fields)):
                if "error" in said:
                    raise LndError(f"{path}: {said['error']}")
                yield said["result"]

    def _line(self) -> http.client.HTTPSConnection:
        context = trusting(self.root / "tls.cert")
        return http.client.HTTPSConnection("127.0.0.1", self.rest_port, timeout=PATIENCE_S, context=context)

    def _request(
        self, line: http.client.HTTPSConnection, method: str, path: str, fields: dict[str, object]
    ) -> None:
        body = json.dumps(fields, default=lambda raw: base64.b64encode(raw).decode()) if fields else None
        macaroon = (self.root / "admin.macaroon").read_bytes()
        line.request(method, path, body, {"Grpc-Metadata-macaroon": macaroon.hex()})

    def _answer(
        self, line: http.client.HTTPSConnection, method: str, path: str, fields: dict[str, object]
    ) -> http.client.HTTPResponse:
        self._request(line, method, path, fields)
        answer = line.getresponse()
        if answer.status != http.client.OK:
            raise LndError(f"{path}: {answer.read().decode()}")
        return answer

    # Invoices.

    def invoice(self, sats: int, memo: str = "", **more: object) -> str:
        """Create a BOLT 11 invoice. `more` holds further lnd fields, such as `expiry` in seconds."""
        return str(self("POST", "/v1/invoices", value=sats, memo=memo, **more)["payment_request"])

    def decode(self, invoice: str) -> Any:
        """Return lnd's decoding of an invoice: `destination`, `payment_hash`, `num_satoshis` and more."""
        return self("GET", f"/v1/payreq/{invoice}")

    def lookup(self, invoice: str) -> Any:
        """Return this node's record of an invoice that it issued: `state`, `amt_paid_msat`, `htlcs` and more."""
        return self("GET", f"/v1/invoice/{self.decode(invoice)['payment_hash']}")

    def is_settled(self, invoice: str) -> bool:
        """Return True if an invoice that this node issued has been paid."""
        return bool(self.lookup(invoice)["state"] == "SETTLED")

    def hold_invoice(self, sats: int, preimage: bytes, blocks: int = 0) -> str:
        """Create an invoice whose HTLCs stay open until `settle` or `cancel`. `blocks` is their life, if not lnd's."""
        made = self(
            "POST", "/v2/invoices/hodl", value=sats, hash=sha256(preimage).digest(), cltv_expiry=blocks
        )
        return str(made["payment_request"])

    def settle(self, preimage: bytes) -> None:
        self("POST", "/v2/invoices/settle", preimage=preimage)

    def cancel(self, invoice: str) -> None:
        self("POST", "/v2/invoices/cancel", payment_hash=bytes.fromhex(self.decode(invoice)["payment_hash"]))

    def pay(self, invoice: str) -> bytes:
        """Pay a peer's invoice and return the preimage. Raise LndError if it fails or was already paid."""
        self.catch_up()  # a payer that is behind the chain offers a timeout that the payee refuses
        return bytes.fromhex(self.send(invoice)["payment_preimage"])

    def send(self, invoice: str, **more: object) -> Any:
        """Pay as `pay` does, with further lnd fields and no wait for the chain. Return lnd's record of the payment."""
        *_, last = self._sending(invoice, more)
        if last["status"] != "SUCCEEDED":
            raise LndError(f"not paid: {last['failure_reason']}, {[h['failure'] for h in last['htlcs']]}")
        return last

    def pay_by_fields(self, invoice: str, **more: object) -> Any:
        """Pay as a wallet does that gives lnd the invoice's fields, without metadata. Return lnd's record."""
        self.catch_up()
        read = self.decode(invoice)
        fields = {
            "dest": bytes.fromhex(read["destination"]),
            "amt_msat": read["num_msat"],
            "payment_hash": bytes.fromhex(read["payment_hash"]),
            "payment_addr": read["payment_addr"],
            "final_cltv_delta": int(read["cltv_expiry"]),
            "route_hints": read["route_hints"],
            "dest_features": [int(bit) for bit in read["features"]],
        }
        return self.send("", **fields, **more)

    def begin_payment(self, invoice: str) -> None:
        """Return once an HTLC for the invoice is on its way. `payment` tells what becomes of it."""
        self.catch_up()
        with closing(self._sending(invoice, {})) as updates:
            next(update for update in updates if update["htlcs"])

    def payment(self, invoice: str) -> Any:
        """Return lnd's record of its payment of an invoice: `status`, `payment_preimage`, `htlcs` and more."""
        payments = self("GET", "/v1/payments?include_incomplete=true&reversed=true&max_payments=20")
        return next(each for each in payments["payments"] if each["payment_request"] == invoice)

    def _sending(self, invoice: str, more: dict[str, object]) -> Generator[Any]:
        return self.stream(
            "POST", "/v2/router/send", payment_request=invoice, timeout_seconds=PATIENCE_S, **more
        )

    # Chain and channels.

    def catch_up(self) -> None:
        """Wait until lnd is synced to the chain."""
        until("lnd has all blocks", lambda: self("GET", "/v1/getinfo")["synced_to_chain"])

    def address(self) -> str:
        """Return a new Taproot address of lnd's wallet."""
        return str(self("GET", "/v1/newaddress?type=TAPROOT_PUBKEY")["address"])

    def channels(self) -> list[Any]:
        """Return the open channels."""
        return list(self("GET", "/v1/channels")["channels"])

    def connect(self, peer: Lnd) -> None:
        """Connect to a peer and wait until both nodes are synced."""
        self("POST", "/v1/peers", addr={"pubkey": peer.key, "host": f"127.0.0.1:{peer.port}"}, perm=True)
        until("both are connected", lambda: self.is_connected(peer.key) and peer.is_connected(self.key))
        self.catch_up()
        peer.catch_up()

    def open_channel(self, peer: Lnd, sats: int) -> None:
        """Open a channel funded by the faucet, and wait until it can route payments."""
        self.fund(2 * sats)
        self.connect(peer)
        confirm(self.btcd, self.begin_channel(peer.key, sats))
        self.await_channel(peer)

    def fund(self, sats: int) -> None:
        """Give lnd's wallet a confirmed coin from the faucet."""
        confirm(self.btcd, self.btcd.give(self.address(), sats))
        until(
            "lnd has coins", lambda: int(self("GET", "/v1/balance/blockchain")["confirmed_balance"]) >= sats
        )

    def begin_channel(self, key: str, sats: int, **more: object) -> str:
        """Open a private channel to a connected node, and return the txid of the published funding transaction."""
        terms = {"local_funding_amount": sats, "private": True, "sat_per_vbyte": 2, **more}
        return txid_of(
            self("POST", "/v1/channels", node_pubkey=bytes.fromhex(key), **terms)["funding_txid_bytes"]
        )

    def is_connected(self, key: str) -> bool:
        """Return True if the node with this key is connected."""
        return any(peer["pub_key"] == key for peer in self("GET", "/v1/peers")["peers"])

    def channel(self, funding_txid: str) -> Any:
        """Return the active channel with this funding transaction, or None."""
        active = (channel for channel in self.channels() if channel["active"])
        return next(
            (channel for channel in active if channel["channel_point"].startswith(funding_txid)), None
        )

    def close_channel(self, funding_txid: str, *, force: bool = False) -> None:
        """Begin to close a channel, and wait until lnd has published a transaction for that."""
        points = (channel["channel_point"] for channel in self.channels())
        point = next(point for point in points if point.startswith(funding_txid)).replace(":", "/")
        options = "force=true" if force else "sat_per_vbyte=3"
        with closing(self.stream("DELETE", f"/v1/channels/{point}?{options}")) as updates:
            next(update for update in updates if "close_pending" in update)

    @contextmanager
    def closing_channel(self, point: str) -> Iterator[None]:
        """Ask for a mutual close, and ignore the reply. After a reconnection lnd goes on closing, but never replies."""
        with closing(self._line()) as line:
            self._request(line, "DELETE", f"/v1/channels/{point}?sat_per_vbyte=3", {})
            yield

    def send_htlc(self, funding_txid: str, sats: int) -> Any:
        """Offer the channel's peer an HTLC with a random hash, and return the finished attempt."""
        channel = self.channel(funding_txid)
        self.catch_up()
        hop = {
            "hop_pubkeys": [bytes.fromhex(channel["remote_pubkey"])],
            "outgoing_chan_id": channel["chan_id"],
        }
        route = until(
            "lnd has a route", lambda: self("POST", "/v2/router/route", amt_msat=1000 * sats, **hop)
        )
        return self("POST", "/v2/router/route/send", payment_hash=os.urandom(32), **route)

    def await_channel(self, peer: Lnd) -> None:
        """Wait until the peer can be paid. Payments fail while a channel is "active" but not yet in the graph."""
        until("the channel is active", lambda: self._has_channel(peer) and peer._has_channel(self))
        until("the graph has the channel", lambda: self("GET", f"/v1/graph/routes/{peer.key}/1000")["routes"])

    def _has_channel(self, peer: Lnd) -> bool:
        return any(one["active"] and one["remote_pubkey"] == peer.key for one in self.channels())

    # The process.

    @contextmanager
    def stopped(self) -> Iterator[None]:
        """Stop lnd for this block, and start it again on other ports."""
        self.process.terminate()
        self.process.wait(PATIENCE_S)
        yield
        self.__enter__()

    @contextmanager
    def frozen(self) -> Iterator[None]:
        """Suspend lnd for this block, so that its files can be copied. That is much cheaper than a restart."""
        self.process.send_signal(signal.SIGSTOP)
        os.waitpid(self.process.pid, os.WUNTRACED)
        try:
            yield
        finally:
            self.process.send_signal(signal.SIGCONT)

    def _start(self) -> None:
        self.port, self.rest_port, self.rpc_port = free_port(), free_port(), free_port()
        options = {
            "lnddir": self.root,
            "adminmacaroonpath": self.root / "admin.macaroon",
            "listen": f"127.0.0.1:{self.port}",
            "restlisten": f"127.0.0.1:{self.rest_port}",
            "rpclisten": f"127.0.0.1:{self.rpc_port}",
            **({"externalip": f"127.0.0.1:{self.port}"} if self._announces else {}),
            "btcd.dir": self.root,
            "btcd.rpchost": f"127.0.0.1:{self.btcd.rpc_port}",
            "btcd.rpccert": self.btcd.certificate,
            "btcd.rpcuser": "u",
            "btcd.rpcpass": "p",
        }
        typed = [str(program()), *self._flags, *(f"--{name}={value}" for name, value in options.items())]
        with self.log.open("wb") as sink:
            self.process = subprocess.Popen(typed, stdin=subprocess.DEVNULL, stdout=sink, stderr=sink)

    def _is_up(self) -> bool:
        if self.process.poll() is not None:
            said = self.log.read_text(errors="replace")
            raise AssertionError(f"lnd did not start:\n{said[-2000:]}")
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
        self.process.kill()
        self.process.wait()
