"""Reads and writes what is ours in each channel, and finds the transactions of closes."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from msgspec import Struct, field, msgpack

from assent._client.payment_state.database.channel_tables import index_channel_record
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.loop_outs import claim_txids
from chain.source import ChainTx
from cluster.io.walletdb.database import WalletDb
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.records.client.channel_accounts import AccountStage, ChannelAccountRecord
from policy.profile.wording import sats

__all__ = [
    "ClosingTx",
    "ExitTerms",
    "closing_txs",
    "closed_by",
    "has_accounts",
    "held_in_channels_sats",
    "in_channels_advice",
    "read_accounts",
    "read_exit_terms",
    "revert_removed_closes",
    "write_accounts",
    "write_exit_terms",
]

_OF_CLOSES = """
t.fee IS NULL AND NOT t.minted AND t.raw <> x'' AND t.txid NOT IN (SELECT txid FROM payment_attempt)
    AND EXISTS (SELECT 1 FROM coin WHERE txid = t.txid AND branch = 1)
"""
"""Change addresses are never handed out, so foreign coins that pay one are nearly always a close or a claim."""

_CLOSING = f"""
SELECT t.txid, t.raw, t.height, t.at_s, min(c.place), sum(c.sats),
    (SELECT coalesce(sum(sats), 0) FROM spend CROSS JOIN coin USING (txid, vout) WHERE by = t.txid)
FROM tx t CROSS JOIN coin c ON c.txid = t.txid AND c.branch = 1 WHERE {_OF_CLOSES} AND t.txid NOT IN uncounted
GROUP BY t.txid ORDER BY t.height IS NULL, t.height
"""  # noqa: S608

_REMOVED = f"""
SELECT txid FROM tx t WHERE height IS NULL AND NOT reverted AND {_OF_CLOSES}
    AND NOT EXISTS (SELECT 1 FROM spend WHERE txid = t.txid AND by NOT IN uncounted)
"""  # noqa: S608


class ClosingTx(NamedTuple):
    """A close, anchor child or claim. It spends the foreign coins `sources` to a change address."""

    txid: bytes
    sources: list[tuple[bytes, int]]
    height: int | None
    time_s: int
    address_index: int
    received_sats: int
    spent_sats: int

    @property
    def change_sats(self) -> int:
        """Its effect on the coins, which is negative if they paid its fee."""
        return self.received_sats - self.spent_sats


class ExitTerms(Struct, frozen=True):
    """What the host last showed of the cost of forced closes. `rate_kvb` is 0 if that is unknown.

    `channels` has the ids of those in the log, or is None if the host was never asked.
    `closing_heights` has, by channel id, the block of each mined close, or 0 once the members have certified it.
    """

    rate_kvb: int = 0
    outgoing_htlcs: int = 0
    channels: frozenset[bytes] | None = None
    closing_heights: dict[bytes, int] = field(default_factory=dict)


def read_exit_terms(ledger: Ledger) -> ExitTerms:
    """Return the stored terms, or the defaults."""
    rows = ledger.book.rows("SELECT body FROM channel_exit_terms")
    return msgpack.decode(rows[0][0], type=ExitTerms) if rows else ExitTerms()


def write_exit_terms(ledger: Ledger, terms: ExitTerms) -> None:
    """Store the terms, if they have changed."""
    if terms != read_exit_terms(ledger):
        with ledger.book.writing() as db:
            db.execute("REPLACE INTO channel_exit_terms VALUES (1, ?)", (msgpack.encode(terms),))


def has_accounts(ledger: Ledger) -> bool:
    """Return True if the wallet has, or has had, a channel."""
    return bool(ledger.book.rows("SELECT 1 FROM channel_account LIMIT 1"))


def read_accounts(ledger: Ledger) -> dict[bytes, ChannelAccountRecord]:
    """Return the newest account of each channel, by its id."""
    rows = ledger.book.rows("SELECT channel, body FROM channel_account ORDER BY channel")
    return {channel: decode(body, ChannelAccountRecord) for channel, body in rows}


def held_in_channels_sats(ledger: Ledger) -> int:
    """Return what is ours in channels, as last seen, and has not returned to the wallet."""
    live = {AccountStage.OPENING, AccountStage.OPEN, AccountStage.CLOSING}
    accounts = [account for account in read_accounts(ledger).values() if account.stage in live]
    txs = list(closing_txs(ledger.book)) if accounts else []
    returned = {source for tx in txs if tx.height and not tx.spent_sats for source in tx.sources}
    return sum(
        max(0, (account.owned_msat or 0) // 1000 - account.returned_sats)
        for account in accounts
        if account.funding not in returned
    )


def in_channels_advice(ledger: Ledger) -> str:
    """Return how to get at what the channels hold, for a payment that lacks coins; or "" if they hold nothing."""
    if not (held_sats := held_in_channels_sats(ledger)):
        return ""
    return (
        f"{sats(held_sats)} is in channels, and can be paid on chain only after `assent channel renew ID` or "
        "`assent channel close ID`; `assent channel list` shows them"
    )


def closed_by(ledger: Ledger, digits: str) -> bytes | None:
    """Return the id of the channel that a transaction closes, if its txid starts with these digits."""
    accounts = read_accounts(ledger).values()
    txs = list(closing_txs(ledger.book)) if accounts else []
    for account in accounts:
        txids = [account.closing_txid, *(tx.txid for tx in txs if account.funding in tx.sources)]
        if any(txid[::-1].hex().startswith(digits) for txid in txids):
            return account.channel
    return None


def write_accounts(
    ledger: Ledger, accounts: Sequence[ChannelAccountRecord], before: Mapping[bytes, ChannelAccountRecord]
) -> None:
    """Store accounts. Each enters the record log at most four times, however often its balance or the host changes."""

    def steps(account: ChannelAccountRecord | None) -> object:
        return account and (account.funded_ms, account.closed_ms, account.stage is AccountStage.RESOLVED)

    if lasting := [account for account in accounts if steps(account) != steps(before.get(account.channel))]:
        ledger.append(lasting)
    if len(lasting) < len(accounts):
        with ledger.book.writing() as db:
            for account in accounts:
                index_channel_record(db, account, encode(account), is_restored=False)


def closing_txs(book: WalletDb) -> Iterator[ClosingTx]:
    """Yield the transactions of a channel wallet's closes that the balance counts, oldest first."""
    of_loop_outs = claim_txids(book)
    for txid, raw, *facts in (row for row in book.rows(_CLOSING) if row[0] not in of_loop_outs):
        try:
            spends = ChainTx.read(raw).spends
        except ValueError:
            continue
        yield ClosingTx(txid, [(point.txid, point.vout) for point in spends if not book.coin(point)], *facts)


def revert_removed_closes(book: WalletDb) -> None:
    """Stop counting the closes and claims that a reorg has removed, unless a payment spends them.

    Another version may be mined instead, and the wallet sees no conflict between coins that are not its own.
    """
    while removed := book.rows(_REMOVED):
        with book.writing() as db:
            db.executemany("UPDATE tx SET reverted = 1 WHERE txid = ? AND height IS NULL", removed)
