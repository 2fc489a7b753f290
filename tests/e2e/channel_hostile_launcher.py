"""Run a host as `channel_cut_launcher.py` does, which turns hostile while the file `hostile` exists beside its plan.

It then stays connected to the members and keeps giving orders, so that it never looks dead. But it drops or garbles
all orders that could complete a claim, shows them an old certified state, and withholds their addresses.
"""

from __future__ import annotations

import sys
from itertools import cycle
from pathlib import Path

from e2e.channel_cut_launcher import Cutter

from assent.cli.commands import run
from cluster.features.channels.host.wallet import HostedWallet
from cluster.features.channels.protocol.members.orders import AskLog, CatchUp, Orders
from cluster.features.channels.protocol.members.signing_orders import AskClaimNonces
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.kinds import Kind
from lightning.values import decode, encode

STALE_EVERY_MS = 2_000


class Hostile(Cutter):
    """Notes each misdeed in the trace, as `dropped`, `garbled`, `stale` or `stalled`."""

    def install(self) -> None:
        """Install the wrappers."""
        super().install()
        send, run_wallet, switch = Turn.send, HostedWallet.run, self._plan.with_name("hostile")
        self._misdeeds, self._states, self._stale_at_ms = cycle(("garbled", "dropped")), {}, 0

        def sending(turn, kind, addressee, body, **about):
            if kind in {Kind.CHANNEL_ORDERS, Kind.CHANNEL_ADDRESSES} and switch.exists():
                body = self._spoiled(body.payload) if kind is Kind.CHANNEL_ORDERS else None
            return body and send(turn, kind, addressee, body, **about)

        def running(wallet):
            parts = wallet.parts
            if not switch.exists() and parts.records.certificate is not None:
                self._states[parts.records.state.height] = parts.records.state, parts.records.certificate
            elif switch.exists() and parts.context.now_ms >= self._stale_at_ms:
                self._stale_at_ms = parts.context.now_ms + STALE_EVERY_MS
                old = self._states[sorted(self._states)[-4]]
                body, turn = ChannelPayload(encode(Orders((CatchUp(*old),)))), parts.context.turn
                for member in parts.group.members:
                    about = {"wallet_id": parts.group.wallet_id, "session_id": turn.random()}
                    send(turn, Kind.CHANNEL_ORDERS, member, body, **about)
                self.note(what="stale", kind="CatchUp")
            return run_wallet(wallet)

        Turn.send, HostedWallet.run = sending, running

    def _spoiled(self, payload: bytes) -> ChannelPayload | None:
        orders = decode(payload, Orders).orders
        if all(isinstance(order, AskLog | AskClaimNonces) for order in orders):
            self.note(what="stalled", kind=type(orders[0]).__name__)
            return ChannelPayload(payload)  # the members make nonces for a claim that never comes
        misdeed = next(self._misdeeds)
        self.note(what=misdeed, kind=type(orders[0]).__name__)
        return ChannelPayload(payload[: len(payload) // 2]) if misdeed == "garbled" else None


if __name__ == "__main__":
    plan, trace, *arguments = sys.argv[1:]
    Hostile(Path(plan), Path(trace)).install()
    sys.exit(run(arguments))
