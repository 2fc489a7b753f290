"""A simulated company: three nodes whose policy requires approvers, the approvers, and a request."""

from __future__ import annotations

from worlds.policed import PolicedWorld
from worlds.spends import STRANGER, payment

from cluster.devices.client import REQUEST_LIFE_MS
from cluster.devices.client_views import SigningView
from cluster.protocol.messages.kinds import Decision
from cluster.protocol.wallets.wallet import Wallet

DAY_MS = 86_400_000
PEOPLE = {
    "ann": ("treasurer",),
    "bob": ("treasurer", "board"),
    "eve": ("intern",),
    "tom": ("treasurer",),
}
HEAD = f"""\
schema: 1
name: company
network: regtest
lists:
  payees: ["script:{STRANGER.hex()}"]
limits:
  amount: {{sent: 90_000sat}}
  velocity: unlimited
  fee: {{max: 5_000sat, max_share: unlimited}}
tiers:
  - name: wages
    when: {{pays_only: [payees, own]}}
"""
TWO = HEAD + "    then: {ask: {people: {treasurer: 2}, distinct: 2, within: 24h}}\n"
CANCEL = HEAD + "    then: {wait: {delay: 6h, cancel: [board]}}\n"
BY_ROLE = TWO.replace("when: {", "when: {asked_by_role: [treasurer], ")


class Company:
    """Three nodes that require two treasurers by default, and one open request."""

    def __init__(self, policy: str = TWO, *, client_of: str = "", life_ms: int = REQUEST_LIFE_MS) -> None:
        self.world = PolicedWorld(policy, people=PEOPLE, client_of=client_of)
        self.wallet: Wallet = self.world.make_wallet()
        self.view = self.ask(life_ms=life_ms)

    def ask(self, *, note: str = "", life_ms: int = REQUEST_LIFE_MS) -> SigningView:
        """Make the client request the wage payment."""
        psbt = payment(self.wallet, script=STRANGER)
        return self.world.request(self.wallet, psbt, note, life_ms=life_ms)

    @property
    def request_id(self) -> bytes:
        return self.view.subject.request_id

    def says(self, name: str, yes: bool = True, *, extra_ms: int = 0) -> None:
        """Make an approver reply, and wait until every running node has acknowledged the reply."""
        self.world.says(name, self.request_id, yes, ms=60_000 + extra_ms)
        view = self.world.person(name).views[self.request_id]
        running = sum(self.world.seats[node].machine is not None for node in self.world.node_names)
        assert self.world.run(
            lambda: len(view.acknowledged_nodes()) >= running or view.state == "final", ms=20_000 + extra_ms
        )

    def signed(self, ms: int = 20_000) -> bool:
        """Return True if the request is signed within `ms`."""
        return self.world.run(lambda: self.view.final is not None, ms=ms)

    def codes(self) -> list[tuple[Decision, tuple[str, ...]]]:
        """Return each node's current decision and codes for the request."""
        tickets = [self.world.node(name).ticket(self.request_id) for name in self.world.node_names]
        return [(t.judgement.decision, t.judgement.codes) for t in tickets if t is not None]
