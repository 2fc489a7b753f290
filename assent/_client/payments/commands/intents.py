"""Create and read payment intents, in which a client signs the payees and amounts that it is about to request."""

from __future__ import annotations

import base64
import os
import textwrap
import time
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from assent._client.datadir.records import wallets_of_client
from assent._client.keeping import keep
from assent._client.payment_state.database.intents import promised_coins
from assent._client.payments.order import Order, output_of
from assent._client.payments.planning.starting import PaymentPlanner
from assent._client.session import ClientSession
from assent._client.syncing.state import SyncedWallet
from cluster.errors import StateError, UsageError
from cluster.io.settings.user_files import read_user_file
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_public
from cluster.process.party import Party, opened
from cluster.protocol.messages.codec import BadMessage, MessageSigner, decode, encode
from cluster.protocol.messages.kinds import SignedMessage
from cluster.protocol.records.client.payments import IntentRecord, PaymentKind
from cluster.protocol.requests.intents import SignedIntent, read_intent, sign_intent
from taproot import Network, OutPoint, is_lightning_payee

__all__ = [
    "VerifiedIntent",
    "decode_intent",
    "drafted_terms",
    "intent_text",
    "make_intent",
    "read_intent_file",
    "verify_intent_file",
    "write_intent_file",
]

_HEADER = "assent-intent 1"
_MAX_FILE_BYTES = 64 * 1024

_LEAST_FEE_LIMIT_SATS = 1_000

_FEE_MARGIN = 3
"""The default fee limit is this many times the present fee, since rates rise and a retry may need another coin."""


@dataclass(frozen=True, slots=True)
class VerifiedIntent:
    """A payment intent whose signature is valid.

    `client` is the name of the client that signed it. `wallet` is None if this device does not know the wallet.
    """

    message: SignedMessage
    intent: SignedIntent
    client: str
    wallet: str | None
    network: Network


def drafted_terms(wallet: SyncedWallet, payments: Sequence[tuple[bytes, int]]) -> tuple[OutPoint, int, bool]:
    """Draft a new payment in a synced wallet, and return a coin and a fee limit for its intent.

    The third value is True if another unused intent names that coin too.
    """
    if not payments or any(is_lightning_payee(payee) for payee, _ in payments):
        raise UsageError(
            "an intent without a payee's address needs --coin and --max-fee; to pay one, give PAYEE AMOUNT",
            code="missing-option",
        )
    order = Order(
        PaymentKind.PAY, tuple(output_of(*payment) for payment in payments), key=os.urandom(16).hex()
    )
    attempt = PaymentPlanner(wallet, order)().attempt
    assert attempt is not None  # its key is new
    promised = promised_coins(wallet.book, attempt.at_ms)
    coin = min((OutPoint(*outpoint) for outpoint in attempt.inputs), key=promised.__contains__)
    return coin, max(_LEAST_FEE_LIMIT_SATS, _FEE_MARGIN * attempt.fee_sats), coin in promised


def make_intent(
    client: ClientSession,
    wallet: SyncedWallet,
    coin: OutPoint,
    payments: Sequence[tuple[bytes, int]],
    *,
    max_fee_sats: int,
    life_s: int,
) -> VerifiedIntent:
    """Create a payment intent: this client's signed statement of the payees and amounts that it wants to pay.

    `payments` holds `(payee, sats)` pairs. The statement is valid only for a transaction that spends the UTXO
    `coin`, so it cannot be reused for a second payment. This client's other payments avoid that coin meanwhile.
    """
    cluster_id, now_ms = client.party.need_roster().cluster_id, time.time_ns() // 1_000_000
    try:
        message = sign_intent(
            MessageSigner(client.keys.identity(), cluster_id, os.urandom(16)),
            wallet.ledger.wallet_id,
            coin,
            tuple(payments),
            max_fee_sats=max_fee_sats,
            made_at_ms=now_ms,
            expires_at_ms=now_ms + life_s * 1000,
            nonce=os.urandom(32),
        )
    except ValueError as error:
        raise UsageError(
            f"{error}; split the payments over several intents", code="intent-too-large"
        ) from None
    wallet.ledger.append([IntentRecord(now_ms, b"", b"", message)])
    keep(client.party)
    name = client.party.need_roster().name_of(client.party.part.identity)
    charter = wallet.known.wallet.charter
    return VerifiedIntent(
        message, read_intent(message, cluster_id), name, charter.name, wallet.book.wallet.network
    )


def verify_intent_file(datadir: DataDir, file: Path) -> VerifiedIntent:
    """Read and verify a payment intent file. Raise UsageError unless a client in the roster signed it."""
    with opened(datadir, "client") as party:
        message, roster = read_intent_file(file), party.need_roster()
        try:
            intent = read_intent(message, roster.cluster_id)
        except BadMessage as error:
            raise UsageError(f"{file}: {error}", code="invalid-intent") from None
        if roster.client(intent.device) is None:
            raise UsageError(
                f"{file}: the intent's signer is not a client of the cluster", code="intent-unknown-signer"
            )
        return _with_names(party, message, intent)


def read_intent_file(file: Path) -> SignedMessage:
    """Decode a signed payment intent from a file, without verifying it. Raise UsageError if it is not such a file."""
    try:
        return decode_intent(read_user_file(file, max_bytes=_MAX_FILE_BYTES).decode("latin-1"), str(file))
    except StateError as error:
        raise UsageError(str(error)) from None


def decode_intent(text: str, where: str) -> SignedMessage:
    """Decode the text of an intent file, without verifying it. Raise UsageError, which names `where`, if it is none."""
    try:
        header, *rows = text.splitlines()
        if header.strip() != _HEADER:
            raise ValueError
        return decode(base64.b64decode("".join("".join(rows).split()), validate=True), SignedMessage)
    except ValueError:
        raise UsageError(
            f"{where} is not an intent file; create one with `assent intent make`", code="invalid-intent"
        ) from None


def intent_text(message: SignedMessage) -> str:
    """Return the text of an intent file: a header line followed by base64."""
    rows = textwrap.wrap(base64.b64encode(encode(message)).decode("ascii"), 76)
    return "\n".join([_HEADER, *rows, ""])


def write_intent_file(file: Path, message: SignedMessage) -> None:
    """Write a signed payment intent to a new file."""
    write_public(file, intent_text(message).encode("ascii"), replace=False)


def _with_names(party: Party, message: SignedMessage, intent: SignedIntent) -> VerifiedIntent:
    charters = (entry.charter for entry in wallets_of_client(party).wallets.values())
    wallet = next((charter.name for charter in charters if charter.wallet_id == intent.wallet_id), None)
    client = party.need_roster().name_of(intent.device)
    return VerifiedIntent(message, intent, client, wallet, Network(party.config.network))
