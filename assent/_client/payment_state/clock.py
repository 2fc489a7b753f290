"""Keeps a wrong system clock from expiring payments."""

from __future__ import annotations

import time
from collections.abc import Iterator

from assent._client.datadir.stamps import file_stamp
from assent._client.payment_state.database.index import PaymentIndex
from cluster.errors import ChainError
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.database import WalletDb
from cluster.process.control_socket import process_at
from cluster.protocol.messages.codec import decode
from cluster.protocol.records.client.payments import PaymentKind, PaymentRecord

__all__ = ["check_not_behind", "discount_jump"]

_LEAST_JUMP_MS = 60_000

_FAR_BEHIND_MS = 2 * 3_600_000
"""A valid block's time can be this far ahead of a correct clock."""

_UPTIME = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)
"""A clock that nobody sets, and that runs during sleep. On macOS, CLOCK_MONOTONIC does."""

_OPEN = """
WITH driven (id) AS (
    SELECT id FROM payment_record WHERE NOT is_closed UNION SELECT payment FROM payment_queue WHERE stage > 1
)
SELECT id FROM driven UNION SELECT member FROM driven CROSS JOIN batch_member ON batch = id
"""


def discount_jump(book: WalletDb, index: PaymentIndex, datadir: DataDir) -> bool:
    """Move the open payments' deadlines with a jump of the clock, and return True after one. Hold the client's lock.

    A jump shows as a new difference between the clock and the uptime. So does a reboot, which must count against
    deadlines, so differences are compared only within one run of the wallet service.
    """
    run = str(file_stamp(datadir.control_socket))
    offset_ms = (time.time_ns() - time.clock_gettime_ns(_UPTIME)) // 1_000_000
    known = book.rows("SELECT offset_ms FROM clock_offset WHERE run = ?", run)
    jump_ms = offset_ms - known[0][0] if known else 0
    if known and abs(jump_ms) < _LEAST_JUMP_MS:
        return False
    is_jump = bool(known and process_at(datadir.control_socket))
    with book.writing() as db:
        db.execute("REPLACE INTO clock_offset VALUES (1, ?, ?)", (run, offset_ms))
        if is_jump:
            index.shift_deadlines(list(_with_usual_deadline(book, index)), jump_ms)
    return is_jump


def _with_usual_deadline(book: WalletDb, index: PaymentIndex) -> Iterator[bytes]:
    """Yield the ids of open payments and the txids of their attempts, unless the user or an invoice set the deadline.

    Those deadlines must hold, and a virtual machine that was paused looks like one whose clock has jumped.
    """
    for (payment_id,) in book.rows(_OPEN):
        payment = index.load(payment_id)
        if payment is not None and payment.life_ms is None and payment.record.kind is not PaymentKind.INVOICE:
            yield payment.id
            yield from (attempt.txid for attempt in payment.attempts if attempt.life_ms is None)


def check_not_behind(book: WalletDb, now_ms: int, tip_s: int, created_s: int) -> None:
    """Raise ChainError if the clock is far behind both the newest block and the wallet's newest record.

    One alone proves nothing: a record may come from a fast clock, and a block's time from a lying backend.
    """
    if now_ms >= 1000 * tip_s - _FAR_BEHIND_MS:
        return
    # A command may have made the very last ones with the wrong clock.
    recent = book.rows("SELECT body FROM payment_record ORDER BY number DESC LIMIT 20")
    newest_ms = max([1000 * created_s, *(decode(body, PaymentRecord).at_ms for (body,) in recent)])
    if (behind_ms := min(newest_ms, 1000 * tip_s) - now_ms) > _FAR_BEHIND_MS:
        raise ChainError(
            f"the client's clock is at least {behind_ms // 3_600_000:,} hours behind the newest block and its own "
            "records, so the payment was not stored; correct the clock, and try again",
            code="clock-behind",
        )
