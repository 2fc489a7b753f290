"""The HTLCs that one payment has out, and what its failed ones have shown.

None of this is stored. After a restart the host adds nothing to a payment until its open HTLCs have ended.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from cluster.features.channels.protocol.clients.payments import PayTrouble
from lightning.gossip.graph import Graph
from lightning.invoices import Payable
from lightning.log.state import Paying, State
from lightning.log.updates import live_balances
from lightning.routing.finding import FirstHop
from lightning.routing.learning import Failed, learn, note_carried
from lightning.routing.routes import Route
from lightning.values import Refusal


@dataclass(slots=True)
class Attempt:
    """One HTLC. Once the peer has failed it, `reason` is the encrypted reason, or None for a malformed onion."""

    route: Route
    secrets: tuple[bytes, ...] = field(repr=False)
    has_failed: bool = False
    reason: bytes | None = None


@dataclass(slots=True)
class Attempts:
    """`out` holds the attempts that may still be open, by the hash of their onions."""

    payable: Payable
    out: dict[bytes, Attempt] = field(default_factory=dict)
    failed: Failed = field(default_factory=Failed)
    rounds: int = 0
    """How often routes were sent."""
    last_failure: str = ""
    is_waiting: bool = False
    """True while something is left to send."""
    search_at_ms: int = 0
    awaited: dict[bytes, FirstHop | None] = field(default_factory=dict)
    """The channels that the payment waits for, each with what it could take at the last search."""

    @property
    def left_msat(self) -> int:
        """What the payee gets from none of the open HTLCs."""
        return self.payable.msat - sum(attempt.route.msat for attempt in self.out.values())

    def conclude(self, graph: Graph, state: State, held: Paying, now_s: int) -> None:
        """Learn from the attempts that have left the state. Raise Refusal if the payee refuses for good."""
        if len(held.parts) >= len(self.out):
            return
        if len(onions := _open_onions(state, held)) < len(held.parts):
            return  # a failed part still counts against the payment
        for onion_hash in self.out.keys() - onions:
            attempt = self.out.pop(onion_hash)
            if attempt.has_failed:
                lesson = learn(graph, self.failed, attempt.route, attempt.secrets, attempt.reason, now_s)
                self.last_failure = "" if lesson.is_final else lesson.text
                if lesson.payee_height + self.payable.final_delta > attempt.route.final_expiry:
                    # Blocks came meanwhile (BOLT 4). The next expiry follows our own tip, never the payee's.
                    self.last_failure = (
                        "the payee saw newer blocks than the members; check their chain backends"
                    )
                elif lesson.is_final:
                    advice = "the invoice may be paid, cancelled or expired, so ask the payee which"
                    raise Refusal(PayTrouble.REJECTED, f"{lesson.text}", f"{advice}")

    def note_paid(self, graph: Graph, now_s: int) -> None:
        """Remember the routes that have reached the payee."""
        for route in (attempt.route for attempt in self.out.values() if not attempt.has_failed):
            note_carried(graph, route, len(route.edges), now_s)

    def explained(self, reason: str) -> str:
        """Return `reason` with the last failure, if there was one."""
        return f"{reason}; in the last attempt, {self.last_failure}" if self.last_failure else reason


def _open_onions(state: State, held: Paying) -> set[bytes]:
    parts = {(part.channel, part.id) for part in held.parts}
    return {
        htlc.onion_hash
        for channel in filter(None, map(state.channel, {part.channel for part in held.parts}))
        for balances in live_balances(channel)
        for htlc in balances.htlcs
        if htlc.is_ours and (channel.id, htlc.id) in parts
    }
