# tier: all
"""Fuzzing: every parser of external input rejects malformed bytes quickly, and only with its documented errors.

Hypothesis mutates valid input. `ASSENT_FUZZ_ROUNDS` sets the rounds of 100 inputs for each parser (default 5),
and `ASSENT_FUZZ_SEED` sets the random seed.
"""

from __future__ import annotations

import base64
import json
import os
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import cache, partial

import msgspec
import pytest
import zmq
from hypothesis import HealthCheck, given, seed, settings
from hypothesis import strategies as st
from nacl.bindings import crypto_scalarmult_base as public_of
from profiles.shipped import CONFIGS
from signers.lone_signer import LoneSigner
from worlds.call_counts import at_most_calls
from worlds.spends import payment
from worlds.vss_double import blob, item, number
from worlds.waiting import polls
from worlds.world import World

from assent._client.psbt.text import decode_psbt
from cluster.errors import StateError, WrongPassphrase
from cluster.io.settings.files import profile_of_text
from cluster.io.settings.strict_yaml import SettingsError
from cluster.io.settings.user_files import unwrapped
from cluster.io.state_store import KeyValue, KeyVersion, NoSuchKey, Page, vss_messages
from cluster.io.state_store.batches import Batch, Position, StoreHead
from cluster.io.state_store.findings import Code, StoreFault
from cluster.io.state_store.reading import look, read_chain
from cluster.io.state_store.sealing import HEAD_ROLE, Sealer, batch_role
from cluster.io.transport import CoordinatorEndpoint
from cluster.protocol.keys import sealed
from cluster.protocol.messages.codec import SIGNATURE_DOMAIN, BadMessage, encode, open_message
from cluster.protocol.records.log import Head, Record
from cluster.protocol.records.table import read
from cluster.protocol.roster.file import read_roster_file, write_roster_file
from cluster.protocol.roster.public_part import read_public_part
from cluster.protocol.roster.roster import RosterError
from cluster.protocol.wallets.backup import Backup, BackupError, read_backup, write_backup
from cluster.protocol.wallets.scheme import KeygenError
from cluster.protocol.wallets.wallet import Wallet, read_wallet
from curve import tagged_hash
from taproot import Payment, PsbtRefused, build_psbt, read_spend, same_wallet, without_previous

pytestmark = pytest.mark.patient

ROUNDS = int(os.environ.get("ASSENT_FUZZ_ROUNDS", "5"))
FIRST = int(os.environ.get("ASSENT_FUZZ_SEED", "1"))
MAX_CALLS = 10_000_000
"""The most function calls that a parser may make for any input within its size limit."""

ROUND = 100
"""The number of attempts with one seed."""

NASTY = (
    b"\0",
    b"\xff",
    b"\x80",
    b"\x7f",
    b"\xff" * 8,
    b"\0" * 33,
    b"\x91" * 50,
    b"{[" * 40,
    b"&a [*a]\n",
    b"%",
    b"\r",
)


@dataclass(frozen=True)
class Parser:
    """A fuzz target: valid inputs, the parser, and the errors that it may raise."""

    good: tuple[bytes, ...]
    read: Callable[[bytes], object]
    errors: tuple[type[Exception], ...]


@st.composite
def malformed(draw: st.DrawFn, good: tuple[bytes, ...]) -> bytes:
    """Generate mutations of valid input, or a few random bytes."""
    if draw(st.integers(0, 19)) == 0:
        return draw(st.binary(max_size=200))
    data = draw(st.sampled_from(good))
    for _ in range(draw(st.integers(1, 4))):
        at = draw(st.integers(0, len(data)))
        end = draw(st.one_of(st.integers(at, min(len(data), at + 8)), st.integers(at, len(data))))
        how = draw(st.sampled_from(["flip", "flip", "cut", "put", "double", "nasty", "number", "splice"]))
        piece = data[at:end]
        if how == "flip" and at < len(data):
            end, piece = at + 1, bytes([data[at] ^ draw(st.integers(1, 255))])
        elif how == "cut":
            piece = b""
        elif how == "put":
            end, piece = at, draw(st.binary(min_size=1, max_size=9))
        elif how == "double":
            piece = piece * draw(st.sampled_from([2, 3, 100]))
        elif how == "nasty":
            piece = draw(st.sampled_from(NASTY))
        elif how == "number":
            piece = draw(st.integers(0, 2**64 - 1)).to_bytes(8, draw(st.sampled_from(["big", "little"])))
        elif how == "splice":
            other = draw(st.sampled_from(good))
            start = draw(st.integers(0, len(other)))
            piece = other[start : start + draw(st.integers(0, 80))]
        data = (data[:at] + piece + data[end:])[: 1 << 20]
    return data


# Valid inputs.


@cache
def staged() -> tuple[World, Wallet, list[tuple[str, bytes]]]:
    """Return a world that has created a wallet and signed a request, and its messages with their senders."""
    world = World()
    said: list[tuple[str, bytes]] = []
    hook = world.hook

    def overhear(envelope: object) -> object:
        said.append((envelope.sender, envelope.letter))  # type: ignore[attr-defined]
        return hook(envelope)  # type: ignore[arg-type]

    world.hook = overhear  # type: ignore[assignment]
    wallet = world.make_wallet()
    view = world.request(wallet, payment(wallet, coins=2))
    assert world.run(lambda: view.final is not None)
    return world, wallet, said


def letter_door() -> Parser:
    """Fuzz validly signed messages, so that the parser sees the mutated content."""
    world, _, said = staged()
    by_kind = {msgspec.msgpack.decode(message)[0][1]: (sender, message) for sender, message in said}
    seats = {seat.identity.public: seat.identity for seat in world.seats.values()}

    def open_signed(message: bytes) -> object:
        named = [public for public in seats if public in message]  # the sender precedes the recipient
        identity = seats[min(named, key=message.index)] if named else world.seats["coord"].identity
        return open_message(message, identity.sign(SIGNATURE_DOMAIN + message), identity.public)

    return Parser(tuple(message for _, message in by_kind.values()), open_signed, (BadMessage,))


def psbt_door() -> Parser:
    _, wallet, _ = staged()
    good = tuple(payment(wallet, coins=n) for n in (1, 2, 5))
    return Parser(good, lambda data: read_spend(data, wallet.public), (PsbtRefused,))


def brought_psbt_door() -> Parser:
    """Fuzz a PSBT as a user supplies it, with previous transactions, in any encoding."""
    signer = LoneSigner("brought")
    payments = [Payment(b"\x6a", 199_000)]
    psbt = build_psbt(signer.wallet, coins=signer.coins(2), payments=payments, fee_sats=1_001)
    text = base64.b64encode(psbt)

    def read_brought(data: bytes) -> object:
        return read_spend(without_previous(decode_psbt(unwrapped(data, "file"))[0]), signer.wallet)

    good = (
        psbt,
        text,
        psbt.hex().encode(),
        b'{"psbt": "%s", "fee": 0.1}' % text,
    )
    return Parser(good, read_brought, (PsbtRefused, StateError, ValueError))


def descriptor_door() -> Parser:
    wallet = LoneSigner("brought").wallet
    halves = [wallet.descriptor(branch=branch) for branch in (0, 1)]
    listed = [{"desc": half, "active": True, "internal": bool(branch)} for branch, half in enumerate(halves)]
    texts = (wallet.descriptor(), "# both\n" + "\n".join(halves), json.dumps({"descriptors": listed}))

    def read_descriptors(data: bytes) -> object:
        return same_wallet(wallet, unwrapped(data, "file").decode())

    return Parser(tuple(map(str.encode, texts)), read_descriptors, (StateError, ValueError))


def policy_door() -> Parser:
    """Fuzz the shipped profiles that extend no other."""
    texts = [path.read_bytes() for path in sorted(CONFIGS.rglob("*.yaml"))]
    good = tuple(text for text in texts if b"\nschema:" in text and b"\nextends:" not in text)

    def load(data: bytes) -> object:
        return profile_of_text(data.decode())

    return Parser(good, load, (SettingsError, UnicodeDecodeError))


def roster_door() -> Parser:
    world, _, _ = staged()
    return Parser((write_roster_file(world.roster),), read_roster_file, (RosterError,))


def public_part_door() -> Parser:
    """Fuzz public parts. A roster file is not one, but is very similar."""
    world, _, _ = staged()
    return Parser((write_roster_file(world.roster),), read_public_part, (RosterError,))


def sealed_door() -> Parser:
    """Fuzz sealed files with a corrected checksum, which anybody can compute. Key derivation is not under test."""
    salt, nonce = bytes(sealed.SALT_BYTES), bytes(sealed.NONCE_BYTES)
    made = sealed.seal(b"seed" * 8, b"pass", purpose="seed", salt=salt, nonce=nonce, cost=sealed.MINIMUM_COST)

    def unseal(data: bytes) -> object:
        with suppress(StateError, WrongPassphrase):
            sealed.unseal(data, b"pass", purpose="seed")
        body = data[:-8]
        return sealed.unseal(body + sealed._checksum(body), b"pass", purpose="seed")

    return Parser((made,), unseal, (StateError, WrongPassphrase))


def sealed_record_door() -> Parser:
    """Fuzz the records that a node seals with its vault."""
    world, wallet, _ = staged()
    vault = world.seats["node0"].vault
    assert vault is not None
    good = vault.seal(wallet.wallet_id, wallet.recovery_data, bytes(32))
    return Parser((good,), lambda data: vault.unseal(wallet.wallet_id, data), (ValueError,))


def recovery_door() -> Parser:
    _, wallet, _ = staged()
    return Parser((wallet.recovery_data,), lambda data: read_wallet(wallet.charter, data, {}), (KeygenError,))


def backup_door() -> Parser:
    world, wallet, _ = staged()
    acks = next(iter(world.client.keygen.values())).acks
    made = write_backup(Backup(1, encode(world.roster), encode(wallet.charter), wallet.recovery_data, acks))
    return Parser((made,), read_backup, (BackupError,))


def record_door() -> Parser:
    """Fuzz the body of every kind of record that a node has written, parsed as any kind."""
    world, _, _ = staged()
    records = {r.kind: r for name in ("node0", "coord") for r in world.seats[name].disk}
    kinds = sorted(records)

    def read_as_any(data: bytes) -> object:
        for kind in kinds[:-1]:
            with suppress(ValueError):
                read(Record(kind, bytes(32), data))
        return read(Record(kinds[-1], bytes(32), data))

    return Parser(tuple(records[kind].body for kind in kinds), read_as_any, (ValueError,))


def store_reply_door() -> Parser:
    """Fuzz a VSS response body, parsed as each of the protocol's messages."""
    page = b"".join(blob(1, item(key, 3)) for key in ("k", "l")) + blob(2, b"next") + number(3, 7)
    good = (blob(2, item("k", 3, b"value")), page, number(1, 4) + blob(2, b"no such key"))

    def read_as_any(data: bytes) -> object:
        for read_one in (partial(vss_messages.read_object, key="k"), vss_messages.read_page):
            with suppress(vss_messages.BadReply):
                read_one(data)
        return vss_messages.read_error(data)

    return Parser(good, read_as_any, (vss_messages.BadReply,))


def store_object_door() -> Parser:
    """Fuzz a node's head and batches in a state store, both correctly encrypted and as the store returned them."""
    _, _, said = staged()
    sealer = Sealer("store", b"s" * 32, b"n" * 32)
    records = [Record("kept", bytes(32), message) for _, message in said[:3]]
    ((batch, _),), after = Position().after(records)
    head = StoreHead(bytes(32), 0, 1, 1, after.end.height, after.end.hash, 1)
    whole = {batch_role(0): encode(batch), HEAD_ROLE: encode(head)}

    good = {role: sealer.seal(role, 0, plain, bytes(24)).value for role, plain in whole.items()}

    def batches_with(changed: dict[bytes, bytes]) -> list[Batch]:
        held = {sealer.name(role): value for role, value in (good | changed).items()}
        store = RequestStore({name: KeyValue(name, 1, value) for name, value in held.items()})
        with suppress(StoreFault):
            look(store, sealer, Head(1, bytes(32)))
        taken: list[Batch] = []
        read_chain(store, sealer, taken.append)
        return taken

    def read_all(data: bytes) -> object:
        for role in whole:
            for value in (sealer.seal(role, 0, data, bytes(24)).value, good[role][:100] + data, data):
                with suppress(StoreFault):
                    assert batches_with({role: value}) == [batch]
        raise StoreFault(Code.DAMAGED, "read, and never for another chain")

    assert batches_with({}) == [batch]
    return Parser(tuple(whole.values()), read_all, (StoreFault,))


@dataclass(frozen=True)
class RequestStore:
    """A read-only store that holds what the test put there."""

    kept: dict[str, KeyValue]
    where: str = "a shelf"

    def get_object(self, key: str) -> KeyValue:
        if key not in self.kept:
            raise NoSuchKey(key)
        return self.kept[key]

    def list_key_versions(self, key_prefix: str = "", page_size: int = 100, page_token: str = "") -> Page:
        return Page(tuple(KeyVersion(one.key, one.version) for one in self.kept.values()), "", None)

    def put_objects(self, *_: object) -> None:
        raise AssertionError

    def delete_object(self, item: KeyVersion) -> None:
        raise AssertionError

    def close(self) -> None:
        pass


DOORS: dict[str, Callable[[], Parser]] = {
    "letter": letter_door,
    "psbt": psbt_door,
    "brought psbt": brought_psbt_door,
    "descriptor": descriptor_door,
    "policy": policy_door,
    "roster": roster_door,
    "public part": public_part_door,
    "sealed": sealed_door,
    "sealed record": sealed_record_door,
    "recovery data": recovery_door,
    "backup": backup_door,
    "record": record_door,
    "store reply": store_reply_door,
    "store object": store_object_door,
}


def fuzz(check: Callable[[bytes], None], good: tuple[bytes, ...]) -> int:
    """Fuzz one parser, and return the number of attempts."""
    for tries in range(0, ROUNDS * ROUND, ROUND):
        tried = given(malformed(good))(check)
        plain = settings(
            max_examples=ROUND, deadline=None, database=None, derandomize=False,
            suppress_health_check=list(HealthCheck),
        )  # fmt: skip
        seed(FIRST * 1_000_000 + tries)(plain(tried))()
    return ROUNDS * ROUND


@pytest.mark.parametrize("name", DOORS)
def test_a_reader_answers_malformed_bytes_with_its_own_error(
    name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    door = DOORS[name]()
    monkeypatch.setattr(sealed, "_derive_key", lambda passphrase, salt, cost: tagged_hash("test", passphrase))
    for good in (
        door.good if name not in {"public part", "record", "sealed", "store reply", "store object"} else ()
    ):
        door.read(good)
    refused = 0

    def check(data: bytes) -> None:
        nonlocal refused
        with at_most_calls(MAX_CALLS):
            try:
                door.read(data)
            except door.errors as error:
                refused += 1
                assert len(str(error)) < 4_000

    tries = fuzz(check, door.good)
    print(f"\n{name}: {tries} tries, {refused} refused")
    assert refused > tries / 4


def test_frames_of_any_number_and_size_leave_the_door_open() -> None:
    """The frames come from a member, so they pass CURVE. An honest message must still arrive afterwards."""
    server, member = bytes([1]) * 32, bytes([2]) * 32
    endpoint = CoordinatorEndpoint("tcp://127.0.0.1:*", server, {public_of(member): "home"})
    context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
    message_signer = context.socket(zmq.DEALER)
    message_signer.setsockopt(zmq.CURVE_SERVERKEY, public_of(server))
    message_signer.setsockopt(zmq.CURVE_SECRETKEY, member)
    message_signer.setsockopt(zmq.CURVE_PUBLICKEY, public_of(member))
    message_signer.connect(endpoint.address)

    def check(data: bytes) -> None:
        cuts = sorted({data[i] * len(data) // 255 for i in range(min(len(data), data[0] % 8 if data else 0))})
        parts = [data[a:b] for a, b in zip([0, *cuts], [*cuts, len(data)], strict=True)]
        with suppress(zmq.Again):
            message_signer.send_multipart(parts, zmq.DONTWAIT)
        for frame in endpoint.receive():
            assert len(frame.signature) == 64
            assert frame.peer == public_of(member)

    try:
        tries = fuzz(check, (bytes(64), b"letter" + bytes(64), bytes(2000)))
        for _ in polls(pause_s=0.01):
            with suppress(zmq.Again):
                message_signer.send_multipart([b"honest", bytes(64)], zmq.DONTWAIT)
            if any(frame.letter == b"honest" for frame in endpoint.receive()):
                break
        assert endpoint.counters.malformed > 50, tries
    finally:
        context.destroy(0)
        endpoint.close()
    print(f"\nframe: {tries} tries, {endpoint.counters}")
