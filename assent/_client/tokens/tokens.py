"""Create, list, revoke and check the tokens with which programs use a client's wallet service.

Only the hash of a token is stored, in a record that the client's key signs, so adding records can neither create a
token nor widen one.

A running service does not read the record log for each request. It reads the small file `tokens.stamp`, which is
replaced under the client's lock before any record about a token is added. That file also lists the revoked tokens, so
a revocation outlasts a crash before its record, an older copy of the log, and a snapshot that leaves the record out.

A token has 256 random bits, so one hash protects it without a slow key derivation.
"""

from __future__ import annotations

import hmac
import os
import re
import threading
import time
from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass, field
from pathlib import Path

from msgspec import Struct
from msgspec.structs import replace

from assent._client.client_device import reject_viewer
from assent._client.datadir.records import reading_records, wallet_of, wallets_of_client
from assent._client.keeping import NotKept, keep
from cluster.errors import AuthenticationError, StateError, UsageError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private, write_private
from cluster.process.party import Party, opened
from cluster.protocol.keys.seed import ConnectionKeys
from cluster.protocol.messages.codec import Encoder, decode, encode, stored_encoders
from cluster.protocol.records.client.tokens import Scope, TokenRecord, TokenRevokedRecord
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.requests.instructions import is_instruction, sign_instruction
from curve import SecretScalar, tagged_hash

__all__ = [
    "MAX_QUEUED",
    "MAX_UNSIGNED",
    "NewToken",
    "StoredToken",
    "TokenOrder",
    "TokenStore",
    "announce_new_log",
    "check_token_order",
    "create_token",
    "has_expired",
    "parse_scopes",
    "read_tokens",
    "record_revocations",
    "reissue_tokens",
    "revoke_token",
]

MAX_UNSIGNED = 100
MAX_QUEUED = 20_000
"""A token's default limits on its payments that wait for a signature, and on those that wait to be drafted."""

_HIGHEST_LIMIT = 1_000_000
_LONGEST_LIFE_S = 3_650 * 86_400
_ID_BYTES = 16
_TEXT = re.compile(r"assent_([0-9a-f]{32})_([0-9a-f]{64})")
_LINK = re.compile(r"nostr\+walletconnect:.*[?&]secret=(?!0{16}|f{16})([0-9a-f]{64})")
_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,63}")
_ID_PREFIX = re.compile(r"[0-9a-f]{8,32}")


@dataclass(frozen=True, slots=True)
class TokenOrder:
    """The token to create. Raises UsageError if a value is invalid.

    `wallet` is a wallet's name, or None for all. Without `life_s` it never expires. Without `max_unpaid`, its unpaid
    addresses may fill three quarters of the gap limit.
    """

    name: str
    scopes: Collection[Scope]
    wallet: str | None = None
    max_unsigned: int = MAX_UNSIGNED
    max_queued: int = MAX_QUEUED
    max_unpaid: int | None = None
    life_s: int | None = None

    def __post_init__(self) -> None:
        if not _NAME.fullmatch(self.name) or _ID_PREFIX.fullmatch(self.name):
            raise UsageError(
                "a token's name must have 1 to 64 letters, digits, dots, hyphens or underscores, start with a "
                "letter or digit, and not look like an id (8 to 32 hex digits)",
                code="invalid-token-name",
            )
        if self.wallet == "":  # usually a script's unset variable, which must not silently mean all wallets
            raise UsageError("the name of the token's wallet is empty", code="unknown-wallet")
        if not self.scopes:
            raise UsageError(f"a token needs at least one scope ({', '.join(Scope)})", code="invalid-scope")
        if self.life_s is not None and not 1 <= self.life_s <= _LONGEST_LIFE_S:
            raise UsageError("a token must expire within 3,650 days, or never", code="invalid-duration")
        limits = (self.max_unsigned, self.max_queued, self.max_unpaid)
        if not all(limit is None or 1 <= limit <= _HIGHEST_LIMIT for limit in limits):
            raise UsageError(
                f"a token's limits must be between 1 and {_HIGHEST_LIMIT:,}", code="invalid-token-limit"
            )


class StoredToken(Struct, frozen=True):
    """A token's record, and the time of its revocation or None."""

    record: TokenRecord
    revoked_ms: int | None = None


@dataclass(frozen=True, slots=True)
class NewToken:
    """A token that was just created. `text` is the secret, which cannot be shown again."""

    record: TokenRecord
    text: str = field(repr=False)


def parse_scopes(texts: Iterable[str]) -> set[Scope]:
    """Parse names of scopes, which may be joined by commas. Raise UsageError for an unknown one."""
    try:
        return {Scope(word.strip()) for text in texts for word in text.split(",")}
    except ValueError:
        raise UsageError(f"the only scopes are {', '.join(Scope)}", code="invalid-scope") from None


def check_token_order(party: Party, order: TokenOrder) -> bytes:
    """Return the id of the order's wallet, or b"" for all. Raise if it is unknown, or if the name is in use."""
    if Scope.PAY in order.scopes:
        reject_viewer(party, "issue a token that pays")
    if any(token.record.name == order.name and token.revoked_ms is None for token in read_tokens(party)):
        raise UsageError(
            f"a token named {order.name} exists; choose another name, or revoke that token first",
            code="token-exists",
        )
    return wallet_of(wallets_of_client(party), order.wallet).charter.wallet_id if order.wallet else b""


def create_token(
    party: Party, keys: ConnectionKeys, order: TokenOrder, app: tuple[bytes, int, int] | None = None
) -> NewToken:
    """Store a new token, and return it. The client's data directory is locked when this returns.

    With `app` it is a connection, which no text authenticates.
    """
    wallet_id = check_token_order(party, order)
    token_id, secret = os.urandom(_ID_BYTES), os.urandom(32)
    now_ms = _now_ms()
    unsigned = TokenRecord(
        now_ms,
        id=token_id,
        name=order.name,
        secret_hash=bytes(32) if app else _secret_hash(token_id, secret),
        scopes=tuple(scope for scope in Scope if scope in order.scopes),
        wallet_id=wallet_id,
        max_unsigned=order.max_unsigned,
        max_queued=order.max_queued,
        instruction=None,
        expires_ms=None if order.life_s is None else now_ms + order.life_s * 1000,
        max_unpaid=order.max_unpaid or 0,
        app=app,
    )
    record = _signed(party, keys, unsigned)
    _write_stamp(party.datadir, _stamped_revocations(party.datadir))
    party.append_records(record)
    try:
        keep(party)
    except NotKept as error:
        party.append_records(TokenRevokedRecord(_now_ms(), token_id))  # this frees its name
        raise NotKept(f"no token was created: {error}", code=error.code) from None
    party.enter()
    return NewToken(record, f"assent_{token_id.hex()}_{secret.hex()}")


def reissue_tokens(party: Party, keys: ConnectionKeys) -> None:
    """Sign a stopped client's valid tokens with the keys that it is about to take. This can be repeated.

    Connections are revoked, because their links name a key of the old seed.
    """
    valid = [token.record for token in read_tokens(party) if token.revoked_ms is None]
    ended = [TokenRevokedRecord(_now_ms(), record.id) for record in valid if record.app]
    party.append_records(*[_signed(party, keys, record) for record in valid], *ended)


def revoke_token(datadir: DataDir, name: str) -> tuple[StoredToken, bool]:
    """Revoke the newest token with this name, or the one whose id starts with it. This can be repeated.

    Return the token, and True unless it was revoked before.
    """
    with opened(datadir, "client") as party:
        token = _find(read_tokens(party), name)
        _write_stamp(datadir, {*_stamped_revocations(datadir), token.record.id})
        # Reading stores the record of each revocation in the stamp.
        return _find(read_tokens(party), token.record.id.hex()), token.revoked_ms is None


def record_revocations(party: Party, token_ids: Collection[bytes]) -> None:
    """Revoke the tokens with these ids, also those that the log lacks. Hold the client's lock."""
    _write_stamp(party.datadir, {*_stamped_revocations(party.datadir), *token_ids})
    party.append_records(*(TokenRevokedRecord(_now_ms(), token_id) for token_id in dict.fromkeys(token_ids)))


def announce_new_log(datadir: DataDir) -> None:
    """Make every `TokenStore` read the tokens again. The stamp's revocations stay. Hold the client's lock."""
    _write_stamp(datadir, _stamped_revocations(datadir))


class TokenStore:
    """Checks the tokens that programs present. Safe to use from several threads."""

    def __init__(self, datadir: DataDir, keys: ConnectionKeys) -> None:
        self._datadir, self._client = datadir, keys.identity().public
        self._loading = threading.Lock()
        self._loaded: tuple[object, dict[bytes, StoredToken]] = (None, {})

    def authenticate(self, text: str) -> TokenRecord:
        """Return the record of the token `text`.

        The first call, and the first after a token was created or revoked, waits for the client's lock. The caller
        must not hold it.

        Raises:
            AuthenticationError: `invalid-token`, or for the exact text of a token, `token-revoked` or `token-expired`.
            StateError: the tokens have changed and cannot be read, so none is accepted.
        """
        return self._check(text, self._tokens)

    def authenticate_at_once(self, text: str) -> TokenRecord | None:
        """Act as `authenticate`, but return None if that would wait for the client's lock."""
        return self._check(text, lambda: self._loaded[1]) if self._is_current() else None

    def _check(self, text: str, tokens: Callable[[], dict[bytes, StoredToken]]) -> TokenRecord:
        if parts := _TEXT.fullmatch(text):
            token_id, secret = bytes.fromhex(parts[1]), bytes.fromhex(parts[2])
            token = tokens().get(token_id)
            expected = token.record.secret_hash if token else bytes(32)
            if hmac.compare_digest(_secret_hash(token_id, secret), expected) and token:
                return _valid(token)
        raise AuthenticationError(
            "the token is not valid; use the text that `assent token create` printed", code="invalid-token"
        )

    def _tokens(self) -> dict[bytes, StoredToken]:
        if not self._is_current():
            with self._loading:
                if not self._is_current():
                    self._load()
        return self._loaded[1]

    def _is_current(self) -> bool:
        try:
            return self._version() == self._loaded[0]
        except (OSError, StateError):
            return False

    def _version(self) -> tuple[bytes, int]:
        """Return a value that changes with the tokens, and when the log is replaced by a recovery."""
        return read_private(_stamp_file(self._datadir)), self._datadir.database.stat().st_ino

    def _load(self) -> None:
        with opened(self._datadir, "client") as party:
            if not exists(_stamp_file(self._datadir)):
                _write_stamp(self._datadir, ())
            tokens = {token.record.id: token for token in read_tokens(party, self._client)}
            self._loaded = self._version(), tokens


def read_tokens(party: Party, client: bytes = b"") -> list[StoredToken]:
    """Return the tokens that the identity key `client` signed (default: the directory's own), oldest first.

    This locks the data directory, and stores the record of any revocation that only the stamp has.
    """
    created: dict[bytes, TokenRecord] = {}
    revoked: dict[bytes, int] = {}
    with reading_records(party):
        for stored in party.standing:
            if stored.kind == "token":
                record = decode(stored.body, TokenRecord)
                if _is_signed(party, record, client or party.part.identity):
                    created.setdefault(record.id, record)
            elif stored.kind == "token-revoked":
                revocation = decode(stored.body, TokenRevokedRecord)
                revoked.setdefault(revocation.id, revocation.at_ms)
    unrecorded = (_stamped_revocations(party.datadir) & created.keys()) - revoked.keys()
    now_ms = _now_ms()
    party.append_records(*(TokenRevokedRecord(now_ms, token_id) for token_id in sorted(unrecorded)))
    revoked |= dict.fromkeys(unrecorded, now_ms)
    return [StoredToken(record, revoked.get(record.id)) for record in created.values()]


def has_expired(record: TokenRecord) -> bool:
    """Return True if a token's time is over. The payments that it has started go on."""
    return record.expires_ms is not None and _now_ms() >= record.expires_ms


def _valid(token: StoredToken) -> TokenRecord:
    advice = "create another with `assent token create`"
    if token.revoked_ms is not None:
        raise AuthenticationError(f"this token was revoked; {advice}", code="token-revoked")
    if has_expired(token.record):
        raise AuthenticationError(f"this token has expired; {advice}", code="token-expired")
    return token.record


def _find(tokens: list[StoredToken], name: str) -> StoredToken:
    if whole := _TEXT.fullmatch(name):  # whoever finds a leaked token may have nothing else
        name = whole[1]
    if link := _LINK.match(name):
        app_key = SecretScalar.from_bytes(bytes.fromhex(link[1])).point().xonly()
        matches = [token for token in tokens if app_key in (token.record.app or ())]
    elif _ID_PREFIX.fullmatch(name):
        matches = [token for token in tokens if token.record.id.hex().startswith(name)]
    else:
        named = [token for token in tokens if token.record.name == name]
        matches = ([token for token in named if token.revoked_ms is None] or named)[-1:]
    if len(matches) != 1:
        # The name is not repeated, because it may be most of a token.
        raise UsageError("no single token has this name or id; see `assent token list`", code="unknown-token")
    return matches[0]


def _signed(party: Party, keys: ConnectionKeys, record: TokenRecord) -> TokenRecord:
    cluster_id, digest = party.need_roster().cluster_id, _digest(party, record, encode)
    return replace(
        record, instruction=sign_instruction(keys.identity(), cluster_id, NO_WALLET, digest, lasting=True)
    )


def _is_signed(party: Party, record: TokenRecord, client: bytes) -> bool:
    signed, cluster_id = record.instruction, party.need_roster().cluster_id
    return signed is not None and any(
        is_instruction(signed, client, cluster_id, NO_WALLET, _digest(party, record, encoder), lasting=True)
        for encoder in stored_encoders()
    )


def _digest(party: Party, record: TokenRecord, encoder: Encoder) -> bytes:
    # The first record's hash ties the token to this log: a recovered client has the same key, but no revocations.
    unsigned = encoder(replace(record, instruction=None))
    return tagged_hash("assent/token/instruction", party.store.hash_at(1), unsigned)


def _secret_hash(token_id: bytes, secret: bytes) -> bytes:
    return tagged_hash("assent/token/secret", token_id, secret)


def _stamp_file(datadir: DataDir) -> Path:
    return datadir.path / "tokens.stamp"


def _write_stamp(datadir: DataDir, revoked: Iterable[bytes]) -> None:
    """Replace the stamp with 16 random bytes and the ids of the revoked tokens. The caller holds the client's lock."""
    write_private(_stamp_file(datadir), os.urandom(_ID_BYTES) + b"".join(sorted(revoked)))


def _stamped_revocations(datadir: DataDir) -> set[bytes]:
    path = _stamp_file(datadir)
    stamp = read_private(path) if exists(path) else b""
    return {stamp[start : start + _ID_BYTES] for start in range(_ID_BYTES, len(stamp), _ID_BYTES)}


def _now_ms() -> int:
    return time.time_ns() // 1_000_000
