"""What an owner must know about stored loop outs. This needs neither keys, the network nor channel code."""

from __future__ import annotations

from collections.abc import Iterator

from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.loop_outs import all_loops, open_loops
from cluster.admin.control.channel_replies import ChannelFinding

__all__ = ["AUTO_KEY", "FAILING", "loop_findings"]

AUTO_KEY = "auto-"
"""How the key of a loop out starts that the service has started by itself."""

_LATE_BLOCKS, _LATE_MS = 6, 7_200_000
_NEWEST, _SHOWN_MS = 100, 7 * 86_400_000

FAILING = ChannelFinding(
    "loop-out-failing",
    "warning",
    "automatic loop outs fail, so the channels may soon be unable to receive",
    "find the cause in `assent channel loop-outs`, or in the wallet service's log",
)


def loop_findings(ledger: Ledger, *, has_service: bool) -> Iterator[ChannelFinding]:
    """Yield the findings. None depends on the host, which may side with the provider."""
    book, now_ms = ledger.book, ledger.now_ms()
    query = "SELECT 1 FROM tx WHERE txid = ? AND height IS NOT NULL"
    for loop in (loop for loop in open_loops(book) if not loop.failure):
        name = f"loop out {loop.payment.hex()[:12]}"
        is_unmined = bool(loop.claims) and not any(book.rows(query, claim.txid) for claim in loop.claims)
        if is_unmined and (
            book.height - loop.claims[0].height >= _LATE_BLOCKS or now_ms - loop.at_ms >= _LATE_MS
        ):
            yield ChannelFinding(
                "loop-out-at-risk",
                "critical",
                f"the claim of {name} is in no known block, and its amount can be lost after block "
                f"{loop.offer.timeout:_}",
                "keep the wallet service running, and try another chain backend with `assent chain use`",
            )
        if not has_service:
            yield ChannelFinding(
                "loop-out-unserved",
                "warning" if is_unmined else "info",
                f"{name} is open, and no wallet service finishes it",
                "run `assent service run --background`, unless a command still waits for it",
            )
    for rank, loop in enumerate(all_loops(book, _NEWEST)):
        if loop.failure and now_ms - loop.at_ms < _SHOWN_MS and (payment := ledger.index.load(loop.payment)):
            sent_msat = payment.channel.sent_msat if payment.channel else None
            if sent_msat or (loop.claims and sent_msat is None):
                yield ChannelFinding(
                    "loop-out-lost",
                    "warning",
                    f"loop out {loop.payment.hex()[:12]} brought no coins, and its payment has not come back",
                    "ask the provider for the amount, and check the chain backend before the next loop out",
                )
            elif not rank and payment.record.key.startswith(AUTO_KEY):
                yield FAILING
