# tier: all
"""No secret appears in a repr, or in a traceback that shows local variables.

A key generation, a spend, a resharing and a recovery run under a tracer that records the repr of all locals at
every line of our code, as a traceback at that line would. Every secret value is collected too. None may appear in
the recorded text, except in the few functions that convert between plain bytes and secrets.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from dataclasses import dataclass, field
from types import FrameType
from typing import TYPE_CHECKING

import pytest
from worlds.reshared import ResharedWorld
from worlds.spends import payment
from worlds.wire import Envelope
from worlds.world import World

import cluster.protocol.keys.seed
from cluster.process.driver import ENTROPY_BYTES
from cluster.process.party import seal_seed
from cluster.protocol.keys.sealed import MINIMUM_COST, unseal
from cluster.protocol.keys.seed import Seed
from curve import SecretBytes, SecretScalar
from curve.context import ffi
from frost.vss import VSS

if TYPE_CHECKING:
    from _typeshed import TraceFunction

ROOT_PREFIX = cluster.protocol.keys.seed.__file__.removesuffix("cluster/protocol/keys/seed.py")
PACKAGES = tuple(
    f"{ROOT_PREFIX}{name}/"
    for name in (
        "curve",
        "frost",
        "musig2",
        "taproot",
        "chain",
        "lightning",
        "policy",
        "cluster",
        "assent",
        "assent_migrations",
    )
)

DOORS = {
    "SecretScalar.from_bytes",
    "SecretScalar.masked",
    "SecretScalar.expose",
    "SecretBytes.__init__",
    "_copy32",
    "Seed.__init__",
    "Seed.expose",
    "Seed._derive",
    "Seed._live",
    "IdentityKey.__init__",
    "TransportKey.__init__",
    "seal",
    "unseal",
    "SeedPhrase.entropy",
    "seal_seed",
    "passphrase_bytes",
    "_derive_key",
}
"""Functions that briefly hold a secret as plain bytes. Each is short, and calls nothing of ours that could raise."""

AUXILIARY = "aux_rand"
"""Randomness that is only mixed with a secret, and reveals nothing about it (BIP 340)."""


def texts_of(secret: bytes) -> tuple[str, str, str]:
    """Return the forms in which a secret could be printed."""
    return secret.hex(), repr(secret)[2:-1], str(int.from_bytes(secret))


@dataclass
class Notes:
    """What a traceback would have shown at each line, and every secret created meanwhile."""

    lines: list[tuple[str, str]] = field(default_factory=list)
    secrets: set[bytes] = field(default_factory=set)
    _seen: set[tuple[object, int, str]] = field(default_factory=set)

    def trace(self, frame: FrameType, event: str, arg: object) -> TraceFunction | None:
        """Record the locals of a frame. This is the callback for `sys.settrace`."""
        if not frame.f_code.co_filename.startswith(PACKAGES):
            return None
        place = (frame.f_code, frame.f_lineno, event)
        if event != "call" and place not in self._seen:
            self._seen.add(place)
            shown = [value for name, value in frame.f_locals.items() if name != AUXILIARY]
            shown += [arg] if event == "return" else []
            self.lines.append((frame.f_code.co_qualname, " ".join(map(safe_repr, shown))))
        return self.trace

    def leaks(self) -> dict[str, str]:
        """Return the places where a secret is printed, outside the allowed functions."""
        printed = [text for secret in self.secrets for text in texts_of(secret)]
        return {name: line for name, line in self.lines if any(text in line for text in printed)}


def safe_repr(value: object) -> str:
    """Return the repr of a value, tolerating half-built objects as tracebacks do."""
    try:
        return repr(value)
    except Exception:
        return ""


@pytest.fixture
def notes(monkeypatch: pytest.MonkeyPatch) -> Iterator[Notes]:
    """Start collecting."""
    notes = Notes()
    many = SecretBytes.__init__

    def collecting(method):
        def collect(self: SecretScalar, *arguments):
            result = method(self, *arguments)
            scalar = self if result is None else result
            notes.secrets.add(bytes(ffi.buffer(scalar._buffer)))
            return result

        return collect

    def copied(self: SecretBytes, data: bytes) -> None:
        many(self, data)
        if len(data) >= 16:
            notes.secrets.add(bytes(data))

    for name in ("__init__", "negate", "add", "mul"):  # the last three change a copy after it is made
        monkeypatch.setattr(SecretScalar, name, collecting(getattr(SecretScalar, name)))
    monkeypatch.setattr(SecretBytes, "__init__", copied)
    before = sys.gettrace()
    try:
        yield notes
    finally:
        sys.settrace(before)


@pytest.mark.parametrize("scheme", ["frost", "musig2"])
def test_no_traceback_of_keygen_and_signing_shows_a_secret(notes: Notes, scheme: str) -> None:
    world = World(2 if scheme == "frost" else 3, 3)
    world.scheme = scheme
    public: list[bytes] = []

    def overhear(envelope: Envelope) -> list[Envelope]:
        public.append(envelope.letter)
        return [envelope]

    world.hook = overhear
    sys.settrace(notes.trace)
    wallet = world.make_wallet()
    view = world.request(wallet, payment(wallet, label="a"))
    assert world.run(lambda: view.final is not None)
    sys.settrace(None)
    assert len(notes.lines) > 3_000
    assert len(notes.secrets) > 20
    said = b"".join(public)
    notes.secrets = {
        secret for secret in notes.secrets if secret not in said
    }  # a psig is not secret once it is sent
    assert len(notes.secrets) > 10
    found = notes.leaks()
    assert found.keys() <= DOORS, {name: found[name][:300] for name in found.keys() - DOORS}
    assert found.keys() & DOORS  # the search does detect a real leak


def test_no_share_of_a_resharing_or_recovery_reaches_a_traceback_file_or_message(
    notes: Notes, tmp_path, monkeypatch
) -> None:
    monkeypatch.setattr("cluster.protocol.roster.roster.WORDS_MEMORY_BYTES", 64 * 1024)
    dealt, value_for = set[bytes](), VSS.secshare_for

    def noting(self: VSS, receiver: int) -> SecretScalar:
        value = value_for(self, receiver)
        if sys._getframe(1).f_code.co_name == "_encrypt":
            dealt.add(value.expose())
        return value

    monkeypatch.setattr(VSS, "secshare_for", noting)
    sys.settrace(notes.trace)
    world = ResharedWorld(tmp_path)
    world.recover("office", "final")
    world.recover("node2", "first")
    world.settle(20_000)
    sys.settrace(None)
    assert {"deal", "certify", "recover_share", "recovery_records"} <= {name for name, _ in notes.lines}
    wallet, held = world.wallet.wallet_id, [seat.vault for seat in world.seats.values() if seat.vault]
    shares = {vault._shares[wallet][""].key_share.secshare.expose() for vault in held}
    shares |= {share.key_share.secshare.expose() for vault in held for share in vault._first_shares.values()}
    assert len(shares) == 3 + 4
    assert len(dealt) == 2 * 4 and shares | dealt <= notes.secrets

    said = b"".join(out.letter for seat in world.seats.values() for out in seat.said)
    kept = [file.read_bytes() for file in tmp_path.rglob("*") if file.is_file()]
    kept += [record.body + record.side for seat in world.seats.values() for record in seat.disk]
    kept += [notice.text.encode() for seat in world.seats.values() for notice in seat.told]
    everything = b"".join((said, *kept))
    for share in shares | dealt:
        assert not any(form in everything for form in (share, *map(str.encode, texts_of(share))))
    # What was sent is public: ciphertexts and signatures.
    notes.secrets = {secret for secret in notes.secrets if secret not in said}
    found = notes.leaks()
    assert found.keys() <= DOORS, {name: found[name][:300] for name in found.keys() - DOORS}


def test_no_traceback_of_the_keys_shows_a_secret(notes: Notes) -> None:
    entropy = bytes(range(100, 100 + ENTROPY_BYTES))
    passphrase = b"a passphrase that nobody knows"
    sys.settrace(notes.trace)
    sealed = seal_seed(Seed(entropy), passphrase, MINIMUM_COST)
    seed = Seed(unseal(sealed, passphrase, purpose="seed"))
    words = " ".join(seed.words())
    keys = Seed.from_words(words).keys("regtest")
    shown = [keys, keys.identity(), keys.transport(), keys.secrets(0), seed]
    keys.identity().sign(b"letter")
    sys.settrace(None)
    notes.secrets |= {entropy, keys.transport().secret, keys.sealing_key(), passphrase}
    printed = " ".join([*map(repr, shown), *map(str, shown)])
    assert not any(text in printed for secret in notes.secrets for text in texts_of(secret))
    found = notes.leaks()
    assert found.keys() <= DOORS, found.keys() - DOORS
    assert words not in printed
