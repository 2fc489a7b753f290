"""An attacker who controls a client and the coordinator, against honest nodes with a policy."""

from __future__ import annotations

from signers.lone_signer import funding_tx
from worlds.evil import EvilCoordinator
from worlds.policed import PolicedWorld
from worlds.spends import STRANGER

from cluster.devices.client import REQUEST_LIFE_MS
from cluster.protocol.messages.codec import Message, MessageSigner
from cluster.protocol.messages.kinds import Kind, Nonces, OrderEntry, PartialSignatures, Request, Verdict
from cluster.protocol.requests.subject import Subject, describe
from cluster.protocol.wallets.wallet import Wallet
from curve import tagged_hash
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt

FRIEND, OTHER = STRANGER, b"\x00\x14" + b"\x42" * 20
FIRST, CHANGE = WalletPath(0, 0), WalletPath(1, 0)
DAY_MS = 86_400_000
HEAD = f"""\
schema: 1
name: attacked
network: regtest
lists:
  friends: ["script:{FRIEND.hex()}"]
limits:
  fee: {{max: 5_000sat, max_share: unlimited}}
"""
BUDGET = (
    HEAD
    + """\
  amount: {sent: 70_000sat}
  velocity:
    - {window: 24h, sum: 100_000sat}
tiers:
  - name: friends
    when: {pays_only: [friends, own]}
    then: approve
"""
)
"""In a 2-of-3 with one compromised node, each node's share of this budget is 50,000 sat."""
ASKS = (
    HEAD
    + """\
  amount: {sent: 70_000sat}
  velocity: unlimited
tiers:
  - name: friends
    when: {pays_only: [friends, own]}
    then: ask
"""
)


class Thief:
    """The attacker, and a world of honest nodes (2-of-3 by default) with this policy."""

    def __init__(self, policy: str, t: int = 2, n: int = 3) -> None:
        self.world = PolicedWorld(policy, t, n)
        self.wallet: Wallet = self.world.make_wallet()
        self.coordinator = EvilCoordinator(self.world)
        self.client = self.world.seats["client"].identity
        self.message_signer = MessageSigner(self.client, self.world.roster.cluster_id, b"mean" * 4)
        self.nonces = 0

    def psbt(
        self,
        *payments: Payment,
        coin: int = 0,
        path: WalletPath = FIRST,
        change: WalletPath = CHANGE,
        locktime: int = 0,
        fee_sats: int = 500,
    ) -> bytes:
        """Return a PSBT that makes these payments from one 100,000 sat UTXO, with change."""
        previous = funding_tx(coin, 100_000, self.wallet.public.script(path))
        outpoint = OutPoint(tagged_hash("attack/coin", previous), 0)
        return build_psbt(
            self.wallet.public,
            coins=[Coin(outpoint, 100_000, path)],
            payments=payments,
            fee_sats=fee_sats,
            change=change,
            locktime=locktime,
        )

    def ask(self, node: str, psbt: bytes, *, life_ms: int = REQUEST_LIFE_MS) -> tuple[Subject, list[Message]]:
        """Propose a new request to one node, and return its subject and the node's replies."""
        self.nonces += 1
        body = Request(psbt, "", self.nonces.to_bytes(32, "big"))
        subject = describe(self.wallet, body, self.client.public)
        request = self.message_signer.send(
            Kind.REQUEST,
            self.world.seats["coord"].identity.public,
            body,
            wallet_id=self.wallet.wallet_id,
            request_id=subject.request_id,
            expires_at_ms=self.world.now.wall_ms + life_ms,
        )
        self.request = request
        return subject, self.coordinator.propose(node, request)

    def judged(self, node: str, psbt: bytes) -> Verdict:
        """Return a node's verdict on a new request."""
        verdict = self.ask(node, psbt)[1][0].body
        assert isinstance(verdict, Verdict)
        return verdict

    def entries(self, subject: Subject, answers: list[Message]) -> tuple[OrderEntry, ...]:
        """Return the order entries of node0 (from `answers`) and node1."""
        verdict, nonces = answers
        assert isinstance(nonces.body, Nonces)
        return (OrderEntry(verdict.signed, nonces.signed), self.coordinator.entry("node1", self.request))

    def order(self, node: str, subject: Subject, entries: tuple[OrderEntry, ...]) -> Message:
        """Order a node to sign and return its reply."""
        return self.coordinator.order(node, entries, self.wallet.wallet_id, subject.request_id)[0]

    def signs(self, psbt: bytes, node: str = "node0") -> bool:
        """Return True if the node signs the PSBT in a session with node1."""
        subject, answers = self.ask(node, psbt)
        if len(answers) != 2:
            return False
        return isinstance(self.order(node, subject, self.entries(subject, answers)).body, PartialSignatures)


def pay(amount_sats: int, script: bytes = FRIEND) -> Payment:
    return Payment(script, amount_sats)
