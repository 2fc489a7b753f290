"""Carries a client's proofs and questions about loop outs to the members, and their replies back. It stores nothing."""

from __future__ import annotations

from msgspec.structs import replace

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.jobs import Job
from cluster.features.channels.host.news import blank_news, send_news
from cluster.features.channels.host.paying.pending import trouble
from cluster.features.channels.host.troubles import Trouble
from cluster.features.channels.protocol.clients.payments import PayTrouble
from cluster.features.channels.protocol.kept_orders import AskKeptOrder, KeptOrder
from cluster.features.channels.protocol.members.loop_returns import ShowReturn, takers
from cluster.features.channels.protocol.members.orders import Judged, Refused
from cluster.protocol.machine.pacing import rate_limits
from cluster.protocol.messages.codec import Message
from lightning.values import Refusal

WAIT_MS = 3_000
"""How long a silent member delays the others' receipts."""

MAX_PROOFS, PROOF_EVERY_MS = 32, 200

_SILENT = trouble(Trouble.MEMBERS_ASLEEP, "a member is off or not ready; see `assent status` there")


class Returns:
    """The proofs and questions for which members' answers are awaited."""

    def __init__(self, wallet: WalletParts) -> None:
        self._wallet, self._allowances = wallet, rate_limits(MAX_PROOFS, PROOF_EVERY_MS)
        self.jobs: list[Job[None]] = []

    def carry(self, asks: ShowReturn | AskKeptOrder, message: Message) -> None:
        """Begin to ask the members. Raise Refusal if the client asks too often."""
        client, now_ms = message.header.sender, self._wallet.context.now_ms
        if not self._allowances[client].take(now_ms):
            raise Refusal(PayTrouble.BUSY, "this client has shown too many proofs", "try again in a second")
        if isinstance(asks, ShowReturn):
            self.jobs.append(self._carry(asks, message))
        elif asks.client == client and asks.member < self._wallet.group.n:
            self.jobs.append(self._fetch(asks, message))
        else:
            raise Refusal(PayTrouble.BAD_REQUEST, "a client gets only its own orders, and only from a member")

    def run(self) -> None:
        """Take the replies that have come."""
        self.jobs = _advanced(self.jobs)

    def _fetch(self, asks: AskKeptOrder, message: Message) -> Job[None]:
        wallet, end_ms = self._wallet, self._wallet.context.now_ms + WAIT_MS
        replies: dict[int, KeptOrder] = {}

        def ask() -> Job[None]:
            answers = yield from wallet.rounds.ask(asks, KeptOrder, need=1, members=[asks.member])
            replies.update(answers.good)

        rounds = [ask()]
        while (rounds := _advanced(rounds)) and wallet.context.now_ms < end_ms:
            yield
        send_news(wallet, message, replace(blank_news(wallet), kept_order=replies.get(asks.member)))

    def _carry(self, proof: ShowReturn, message: Message) -> Job[None]:
        wallet, end_ms = self._wallet, self._wallet.context.now_ms + WAIT_MS
        replies: dict[int, Judged | Refused] = dict.fromkeys(range(wallet.group.n), _SILENT)

        def is_valid(member: int, judged: Judged) -> bool:
            return member in takers(wallet.group, proof, [judged.verdict])

        def ask(member: int) -> Job[None]:
            answers = yield from wallet.rounds.ask(proof, Judged, need=1, members=[member], is_valid=is_valid)
            replies.update({**answers.refused, **answers.good})

        rounds = list(map(ask, replies))
        while (rounds := _advanced(rounds)) and wallet.context.now_ms < end_ms:
            yield
        receipts = tuple(reply.verdict for reply in replies.values() if isinstance(reply, Judged))
        if why := next((reply for reply in replies.values() if isinstance(reply, Refused)), None):
            names = ", ".join(
                wallet.members.name(member) for member, reply in replies.items() if reply == why
            )
            why = trouble(why.tag, f"{why.reason[:300]} ({names})")
        send_news(wallet, message, replace(blank_news(wallet), returned=receipts, unreturned=why))


def _advanced(jobs: list[Job[None]]) -> list[Job[None]]:
    return [job for job in jobs if next(job, True) is None]
