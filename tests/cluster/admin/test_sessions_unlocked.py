# tier: quick
"""What an unlocked terminal may do and for how long, and which actions always need the passphrase."""

from __future__ import annotations

import os

import msgspec
import pytest
from worlds.terminals import ask_sessions

from cluster.admin.control.proofs import proof_of
from cluster.admin.sessions import LONGEST_MS, SIGNABLE_KINDS, Sessions, token_digest
from cluster.errors import AuthenticationError, UsageError
from cluster.protocol.keys.seed import IdentityKey
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.changes.board import Statement, StatementKind
from cluster.protocol.messages.codec import SIGNATURE_DOMAIN, STATEMENT_PURPOSE, encode, verify_signature
from cluster.protocol.messages.kinds import NO_ID, PROTOCOL_VERSION, Header, Kind

MINUTE = 60_000
OWNER, CLIENT = IdentityKey(bytes(32)), IdentityKey(bytes([1]) * 32)


def at(minutes: float, apart_ms: int = 0) -> Now:
    return Now(int(minutes * MINUTE) + apart_ms, int(minutes * MINUTE))


def unlock(node: Sessions, *, life_ms: int = 15 * MINUTE, owner: IdentityKey = OWNER, **more: str) -> bytes:
    token = os.urandom(32)
    challenge = ask_sessions(node, {"do": "session-challenge"}, at(0), os.urandom(32)).challenge
    request = {
        "do": "unlock",
        "digest": token_digest(token).hex(),
        "life_ms": life_ms,
        "challenge": challenge,
        **more,
    }
    ask_sessions(node, proof_of(request, owner.sign), at(0), b"")
    return token


def message(kind: Kind, sender: bytes = CLIENT.public, expires_at_ms: int = 1) -> bytes:
    ids = dict.fromkeys(("cluster_id", "wallet_id", "request_id", "session_id", "addressee"), NO_ID)
    header = Header(
        version=PROTOCOL_VERSION,
        kind=kind,
        sender=sender,
        boot_id=bytes(16),
        sequence=1,
        expires_at_ms=expires_at_ms,
        **ids,
    )
    return msgspec.msgpack.encode([header, []])


def says(node: Sessions, token: bytes, message: bytes, now: Now) -> bytes:
    request = {"do": "client-says", "token": token.hex(), "message": message.hex()}
    return bytes.fromhex(str(ask_sessions(node, request, now, b"").signature))


@pytest.fixture
def node() -> Sessions:
    return Sessions(OWNER.public, CLIENT, b"line")


def test_it_asks_for_payments_until_its_time_is_over(node):
    token, exact = unlock(node), message(Kind.REQUEST)
    assert verify_signature(CLIENT.public, exact, says(node, token, SIGNATURE_DOMAIN + exact, at(14.9)))
    assert ask_sessions(node, {"do": "client-line", "token": token.hex()}, at(1), b"").secret == b"line".hex()
    with pytest.raises(AuthenticationError, check=lambda error: error.code == "terminal-locked"):
        says(node, token, SIGNATURE_DOMAIN + exact, at(15))


def test_a_lock_a_restart_and_a_sleep_end_it(node):
    exact = SIGNATURE_DOMAIN + message(Kind.REQUEST)
    token = unlock(node)
    with pytest.raises(AuthenticationError, check=lambda error: error.code == "terminal-locked"):
        says(node, token, exact, at(1, apart_ms=6_000))
    token = unlock(node)
    with pytest.raises(AuthenticationError, check=lambda error: error.code == "terminal-locked"):
        says(Sessions(OWNER.public, CLIENT, b"line"), token, exact, at(1))
    ask_sessions(node, {"do": "lock"}, at(1), b"")
    with pytest.raises(AuthenticationError, check=lambda error: error.code == "terminal-locked"):
        says(node, token, exact, at(1))


def statement(kind: StatementKind, author: bytes = CLIENT.public) -> bytes:
    return STATEMENT_PURPOSE + encode(Statement(NO_ID, NO_ID, author, kind, NO_ID, b"", 0, 1, (), bytes(16)))


def test_of_statements_it_signs_only_the_clients_stops(node):
    token = unlock(node)
    withdrawal = statement(StatementKind.WITHDRAWAL)
    assert verify_signature(
        CLIENT.public, withdrawal, says(node, token, SIGNATURE_DOMAIN + withdrawal, at(1))
    )
    others = statement(StatementKind.REFUSAL_RELEASE), statement(StatementKind.WITHDRAWAL, OWNER.public)
    for data in (*others, STATEMENT_PURPOSE):
        with pytest.raises(AuthenticationError, check=lambda error: error.code == "passphrase-required"):
            says(node, token, SIGNATURE_DOMAIN + data, at(1))


def test_nothing_else_is_signed(node):
    """It cannot sign a new wallet, a drill, an intent, an owner's proof, or data that only starts like a message."""
    token = unlock(node)
    for kind in set(Kind) - SIGNABLE_KINDS:
        with pytest.raises(AuthenticationError, check=lambda error: error.code == "passphrase-required"):
            says(node, token, SIGNATURE_DOMAIN + message(kind), at(1))
    exact = message(Kind.REQUEST)
    for data in (exact, b"", b"assent/owner/v1\x00{}", SIGNATURE_DOMAIN, b"x" + SIGNATURE_DOMAIN + exact):
        with pytest.raises(AuthenticationError, check=lambda error: error.code == "passphrase-required"):
            says(node, token, data, at(1))
    with pytest.raises(AuthenticationError, check=lambda error: error.code == "passphrase-required"):
        says(node, token, SIGNATURE_DOMAIN + message(Kind.REQUEST, OWNER.public), at(1))


@pytest.mark.parametrize(("kind", "minutes"), [(Kind.REQUEST, 7 * 24 * 60 + 1), (Kind.COSIGNED, 24 * 60)])
def test_no_message_counts_long_after_the_terminal_is_locked(node, kind, minutes):
    token, latest_ms = unlock(node), (1 + minutes) * MINUTE
    assert says(node, token, SIGNATURE_DOMAIN + message(kind, expires_at_ms=latest_ms), at(1))
    with pytest.raises(AuthenticationError, check=lambda error: error.code == "passphrase-required"):
        says(node, token, SIGNATURE_DOMAIN + message(kind, expires_at_ms=latest_ms + 1), at(1))


def test_a_token_ends_with_its_shell_if_the_node_can_see_that_shell():
    running = {"7:100"}
    node = Sessions(OWNER.public, CLIENT, b"line", running.__contains__)
    seen, unseen = unlock(node, shell="7:100"), unlock(node, shell="8:200")
    node.check_token(seen, at(1))
    running.clear()
    node.check_token(unseen, at(1))
    with pytest.raises(AuthenticationError, check=lambda error: error.code == "terminal-locked"):
        node.check_token(seen, at(1))


def test_only_the_owner_unlocks_and_for_an_hour_at_most(node):
    with pytest.raises(AuthenticationError, check=lambda error: error.code == "invalid-proof"):
        unlock(node, owner=CLIENT)
    for life_ms in (0, -1, LONGEST_MS + 1):
        with pytest.raises(UsageError, check=lambda error: error.code == "invalid-field"):
            unlock(node, life_ms=life_ms)
    for token in (os.urandom(32), b""):
        with pytest.raises(AuthenticationError, check=lambda error: error.code == "terminal-locked"):
            says(node, token, SIGNATURE_DOMAIN + message(Kind.REQUEST), at(0))
