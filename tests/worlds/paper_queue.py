"""Programs that queue payments with the wallet service of a `ServedPocket`."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from worlds.paper_service import ServedPocket

from assent._client.datadir.records import wallets_of_client
from assent._client.payment_state.events.event_log import EventLog, WalletEvent
from assent._client.payments.authority import Authority
from assent._client.payments.fees import Fee
from assent._client.payments.order import Order, output_of
from assent._client.payments.programs.accepting import Accepted, Submission, accept
from assent._client.payments.results.listing import find_payment
from assent._client.payments.results.results import PaymentInfo
from assent._client.session import ClientSession
from assent._client.settings.service_config import service_file
from assent._client.syncing.state import KnownWallet, SyncedWallet, open_wallet
from assent._client.tokens.tokens import TokenOrder, create_token
from assent.events import ignore
from cluster.errors import ClusterError
from cluster.process.party import opened
from cluster.protocol.records.client.payments import Origin, PaymentKind
from cluster.protocol.records.client.tokens import Scope, TokenRecord
from cluster.signer.node.owner_commands import Answer


def script_of(number: int) -> bytes:
    """Return the script of payee `number`."""
    return b"\x00\x14" + number.to_bytes(20, "big")


def submission(number, token=None, *, sats=10_000, key=None, batch=False, rate=2_000, **more) -> Submission:
    """Return a payment to payee `number`, whose key is `w` and that number unless another is given."""
    order = Order(
        PaymentKind.PAY,
        (output_of(script_of(number), sats),),
        Fee(rate),
        key=key or f"w{number}",
        origin=Origin.TOKEN,
        device="" if token is None else token.name,
        **more,
    )
    return Submission(order, token, batch)


class QueuePocket(ServedPocket):
    @contextmanager
    def program(self) -> Iterator[tuple[SyncedWallet, Authority]]:
        """Open the wallet as the HTTP API does, without the chain backend."""
        with opened(self.datadir, "client") as party:
            client = ClientSession(ignore, party, self.world.keys["client"], wallets_of_client(party))
            known = KnownWallet.of(client.book.of_wallet(self.wallet.wallet_id))
            with open_wallet(ignore, self.datadir, known, party) as wallet:
                yield wallet, Authority.of(client, self.wallet.wallet_id)

    def configure(self, text: str) -> None:
        service_file(self.datadir).touch(0o600)
        service_file(self.datadir).write_text(text)

    def token(self, name: str = "shop", **limits: int) -> TokenRecord:
        with opened(self.datadir, "client") as party:
            order = TokenOrder(name, (Scope.PAY,), **limits)
            return create_token(party, self.world.keys["client"], order).record

    def submit(self, *submissions: Submission) -> list[Accepted | ClusterError]:
        with self.program() as (wallet, authority):
            return accept(wallet, authority, submissions)

    def codes(self, *submissions: Submission) -> list[str]:
        """Submit, and return for each submission `new`, `known` or its error code."""
        results = self.submit(*submissions)
        return [r.code if isinstance(r, ClusterError) else "new" if r.is_new else "known" for r in results]

    def info(self, name: str | int) -> PaymentInfo:
        with self.program() as (wallet, _):
            return find_payment(wallet, name if isinstance(name, str) else f"w{name}")

    def statuses(self, *numbers: int) -> list[str]:
        return [self.info(number).status for number in numbers]

    def logged(self) -> list[WalletEvent]:
        with self.program() as (wallet, _):
            return EventLog(wallet.book).after(None, 100_000)

    def story(self, key: str) -> list[str]:
        """Return the types of a payment's events, without their prefix."""
        events = (event for event in self.logged() if event.payment and event.payment.key == key)
        return [event.type.removeprefix("payment.") for event in events]

    def payees(self, *, mined: bool = False) -> list[int]:
        """Return the number of each payee that the mempool pays, or the chain, as often as it is paid."""
        txs = [tx for _, block in self.node.made for tx in block] if mined else self.node.pool.values()
        return sorted(
            int.from_bytes(script[2:], "big") for tx in txs for script, _ in tx.pays if len(script) == 22
        )

    def questions(self) -> list[bytes]:
        return [question.subject for question in self.world.node("node0").questions(self.world.now)]

    def answer(self, request_id: bytes, *, yes: bool = True) -> None:
        for name in ("node0", "node1"):
            self.world.answer(name, Answer(request_id, yes))

    def mine(self, blocks: int = 1) -> None:
        """Mine blocks, and let the service see them."""
        for _ in range(blocks):
            self.node.confirm()
        self.serve(3)
