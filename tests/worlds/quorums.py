"""An attacker who controls the client and the coordinator, and asks any quorum of honest nodes to sign."""

from __future__ import annotations

from worlds.evil import EvilCoordinator
from worlds.policed import PolicedWorld
from worlds.spends import STRANGER

from cluster.protocol.messages.codec import Message, MessageSigner
from cluster.protocol.messages.kinds import (
    Decision,
    Kind,
    Order,
    OrderEntry,
    PartialSignatures,
    Propose,
    Request,
    SignedMessage,
    Verdict,
)
from cluster.protocol.requests.intents import sign_intent
from cluster.protocol.requests.subject import Subject, describe
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.grants import GrantBody, sign_grant
from cluster.signer.node.owner_commands import GrantEnded, GrantGiven
from curve import tagged_hash
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt

HOUR_MS, DAY_MS = 3_600_000, 86_400_000
COIN_SATS = 100_000


def coin(number: int) -> OutPoint:
    """Return the outpoint of one of the wallet's 100,000 sat UTXOs."""
    return OutPoint(tagged_hash("test/quorums/coin", number.to_bytes(4, "big")), number)


class Quorums:
    """Honest nodes (2-of-3 by default) with a policy, and an attacker with the coordinator's and a client's keys."""

    def __init__(self, policy: str, t: int = 2, n: int = 3, *, seed: int = 1) -> None:
        self.world = PolicedWorld(policy, t, n, seed=seed)
        self.wallet: Wallet = self.world.make_wallet()
        self.evil = EvilCoordinator(self.world)
        self.client = self.world.seats["client"].identity
        self.message_signer = MessageSigner(self.client, self.world.roster.cluster_id, b"mean" * 4)
        self.count = 0

    def psbt(
        self,
        amount_sats: int,
        *coins: int,
        script: bytes = STRANGER,
        fee_sats: int = 500,
        more: tuple[Payment, ...] = (),
    ) -> bytes:
        """Return a PSBT that spends these UTXOs and sends the rest to change."""
        return build_psbt(
            self.wallet.public,
            coins=[Coin(coin(number), COIN_SATS, WalletPath(0, 0)) for number in coins],
            payments=[Payment(script, amount_sats), *more],
            fee_sats=fee_sats,
            change=WalletPath(1, 0),
        )

    def request(self, psbt: bytes, intent: SignedMessage | None = None) -> tuple[Subject, SignedMessage]:
        """Return a new request signed by the client, and its subject."""
        self.count += 1
        body = Request(psbt, "", self.count.to_bytes(32, "big"), intent)
        subject = describe(self.wallet, body, self.client.public)
        return subject, self.said(body, subject.request_id)

    def said(self, body: Request, request_id: bytes) -> SignedMessage:
        """Sign any request body under any id as the client."""
        return self.message_signer.send(
            Kind.REQUEST,
            self.world.seats["coord"].identity.public,
            body,
            wallet_id=self.wallet.wallet_id,
            request_id=request_id,
            expires_at_ms=self.world.now.wall_ms + DAY_MS,
        )

    def propose(self, node: str, request: SignedMessage) -> list[Message]:
        """Propose a request to one node and return its replies."""
        return self.evil.tell(node, Kind.PROPOSE, Propose(request))

    def judged(self, node: str, psbt: bytes, intent: SignedMessage | None = None) -> Verdict:
        """Return a node's verdict on a new request."""
        verdict = self.propose(node, self.request(psbt, intent)[1])[0].body
        assert isinstance(verdict, Verdict)
        return verdict

    def codes(self, node: str, psbt: bytes, intent: SignedMessage | None = None) -> tuple[str, ...]:
        """Return the codes of a node's verdict on a new request, or () if it approves."""
        verdict = self.judged(node, psbt, intent)
        return () if verdict.decision is Decision.APPROVE else verdict.codes

    def order(
        self, nodes: tuple[str, ...], subject: Subject, request: SignedMessage
    ) -> dict[str, PartialSignatures]:
        """Propose a request to these nodes, order them to sign, and return the partial signatures by node."""
        entries = []
        for node in sorted(nodes):
            answers = self.propose(node, request)
            if len(answers) != 2:
                return {}
            entries.append(OrderEntry(answers[0].signed, answers[1].signed))
        return self.ordered(nodes, subject, tuple(entries))

    def ordered(
        self, nodes: tuple[str, ...], subject: Subject, entries: tuple[OrderEntry, ...]
    ) -> dict[str, PartialSignatures]:
        """Order a session with these entries and return the partial signatures by node."""
        given: dict[str, PartialSignatures] = {}
        for node in nodes:
            answers = self.evil.tell(
                node,
                Kind.ORDER,
                Order(entries),
                wallet_id=self.wallet.wallet_id,
                request_id=subject.request_id,
            )
            for answer in answers:
                if isinstance(answer.body, PartialSignatures):
                    given[node] = answer.body
        return given

    def pays(self, nodes: tuple[str, ...], psbt: bytes, intent: SignedMessage | None = None) -> bool:
        """Return True if all of these nodes sign a new request together."""
        subject, request = self.request(psbt, intent)
        return len(self.order(nodes, subject, request)) == len(nodes)

    # Grants and intents.

    def grant(
        self,
        node: str,
        sum_sats: int,
        *,
        payments: int = 100,
        days: int = 30,
        must_sign: str = "",
        script: bytes = STRANGER,
        by: str = "",
    ) -> bytes:
        """Give a node a grant and return its id. The grant is signed by `by`, or else by the node's owner."""
        now_ms = self.world.now.wall_ms
        body = GrantBody(
            self.wallet.wallet_id,
            script,
            sum_sats,
            now_ms + days * DAY_MS,
            payments,
            must_sign,
            now_ms,
            self.world.entropy(),
        )
        exact, signature = sign_grant(body, self.world.seats[by or node].identity.sign)
        self.world.answer(node, GrantGiven(exact, signature))
        return tagged_hash("assent/grant", exact)

    def end(self, node: str, grant_id: bytes) -> None:
        """Make a node's owner end a grant."""
        self.world.answer(node, GrantEnded(grant_id))

    def intent(
        self,
        amount_sats: int,
        number: int,
        *,
        script: bytes = STRANGER,
        max_fee_sats: int = 500,
        life_ms: int = 2 * HOUR_MS,
        by: MessageSigner | None = None,
        wallet_id: bytes = b"",
    ) -> SignedMessage:
        """Return a signed intent for one payment from one UTXO."""
        now_ms = self.world.now.wall_ms
        return sign_intent(
            by or self.message_signer,
            wallet_id or self.wallet.wallet_id,
            coin(number),
            ((script, amount_sats),),
            max_fee_sats=max_fee_sats,
            made_at_ms=now_ms,
            expires_at_ms=now_ms + life_ms,
            nonce=self.world.entropy(),
        )
