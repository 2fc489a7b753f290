"""Sends requests to the wallet service through this device's running node."""

from __future__ import annotations

import time
from dataclasses import dataclass
from typing import Self

from assent._client.client_device import first_client, roster_of_node
from assent._client.datadir.wallets import running_wallet
from assent._client.pauses import pause_after
from assent._client.settings.chosen_client import (
    RelayError,
    chosen_client,
    relay_failure,
    request_for,
    serving_client,
)
from assent.node import Node, Signer
from cluster.admin.control.replies import WalletCall
from cluster.errors import AuthenticationError, ClusterError, PeerError, UsageError
from cluster.io.storage.datadir import DataDir
from cluster.process.lending import LentKeys, stored_token
from cluster.process.settings.config import read_config
from cluster.protocol.members.copies import newest_roster
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.requests.service.phone_requests import PhoneRequest, Result, Wish, expect, open_result
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet

__all__ = ["OwnerProof", "RelayError", "ServiceConnection", "shares_a_client"]

_ACKNOWLEDGE_S = 10.0
_ANSWER_S = 60.0
_POLL_S = 0.03
_LONGEST_POLL_S = 0.5
_GREETING_POLL_S = 0.25


@dataclass(frozen=True, slots=True, repr=False)
class OwnerProof:
    """What shows the node that its owner asks: a `signer` from the passphrase, or an unlocked terminal's `token`."""

    signer: Signer | None = None
    token: bytes | None = None


def shares_a_client(datadir: DataDir) -> bool:
    """Return True if `datadir` is a node's, and its owner has chosen a client or paired it with a first device."""
    if read_config(datadir).role != "node":
        return False
    if chosen_client(datadir):
        return True
    try:
        roster = roster_of_node(datadir)
    except ClusterError:
        return False
    return first_client(roster) is not None


@dataclass(frozen=True, slots=True)
class ServiceConnection:
    """One wallet at the wallet service, as a node's owner reaches it."""

    node: Node
    wallet: Wallet
    roster: Roster

    @classmethod
    def open(cls, datadir: DataDir, name: str) -> Self:
        """Look up the wallet `name`, or the only one, at the running node. Raise StateError if it is not running."""
        summary, backup, wallet = running_wallet(datadir, name)
        return cls(
            Node(datadir), wallet.with_used(summary.next_receive, summary.next_change), newest_roster(backup)
        )

    def terminal_proof(self) -> OwnerProof | None:
        """Return this terminal's token, or None unless `assent unlock` has unlocked it."""
        if not (token := stored_token(self.node.datadir)):
            return None
        try:
            LentKeys(self.node.datadir, token, b"").transport()
        except AuthenticationError as error:
            if error.code != "no-client-on-device":  # the node says this only to a valid token
                return None
        return OwnerProof(token=token)

    def ask[Wanted: Result](self, wish: Wish, kind: type[Wanted]) -> Wanted:
        """Send a request that needs no passphrase, and return the answer. Raise the service's error, or RelayError."""
        return expect(self.call(wish)[1], kind)

    def call(self, wish: Wish, proof: OwnerProof | None = None) -> tuple[bytes, Result]:
        """Send a request, and return the answering client's identity key and its verified answer of any kind."""
        request = request_for(self.node.datadir, self.roster, self.wallet.wallet_id, wish)
        started = self._start(_encoded(request), proof or OwnerProof())
        try:
            return open_result(self._answer_to(started.id), bytes.fromhex(started.data), self.roster)
        except ClusterError as error:
            raise RelayError(str(error), code=error.code) from None

    def _start(self, request: bytes, proof: OwnerProof) -> WalletCall:
        """Have the node send a request. A node that has just started must first hear from a coordinator."""
        deadline_s = time.monotonic() + _ACKNOWLEDGE_S
        while True:
            try:
                return self.node.start_wallet_call(request, signer=proof.signer, token=proof.token)
            except PeerError as error:
                if error.code == "upgrade-needed":
                    raise RelayError(str(error), code=error.code) from None
                if time.monotonic() > deadline_s:
                    raise self._failure("sent") from None
            time.sleep(_GREETING_POLL_S)

    def _answer_to(self, call_id: str) -> bytes:
        started_s = time.monotonic()
        while (call := self.node.wallet_call(call_id)).state != "answered":
            limit_s = {"sent": _ACKNOWLEDGE_S, "forwarded": _ANSWER_S}.get(call.state, -1.0)
            if time.monotonic() - started_s > limit_s:
                raise self._failure(call.state, call.host)
            time.sleep(pause_after(time.monotonic() - started_s, _POLL_S, _LONGEST_POLL_S))
        return bytes.fromhex(call.data)

    def _failure(self, state: str, host: str = "") -> RelayError:
        return relay_failure(state, serving_client(self.node.datadir, self.roster), self.roster, host)


def _encoded(request: PhoneRequest) -> bytes:
    """Encode a request. Raise UsageError if a typed value breaks the format's limits."""
    try:
        data = encode(request)
        decode(data, PhoneRequest)
    except (ValueError, OverflowError):
        raise UsageError(
            "an id, label or note is too long or is not valid text", code="invalid-field"
        ) from None
    return data
