"""Any damage is detected in the files that people exchange: public parts, rosters and backups."""

from __future__ import annotations

import json
import re
from base64 import b32encode
from contextlib import suppress
from functools import cache
from hashlib import sha256
from itertools import count, islice
from pathlib import Path

import pytest
from hypothesis import assume, given
from hypothesis import strategies as st
from msgspec.structs import replace
from worlds.world import World

from assent._client.backups.backups import read_backup_file
from assent.log import Log
from cluster.process.settings.config import Config
from cluster.protocol.keys.seed import Seed
from cluster.protocol.messages.codec import encode
from cluster.protocol.roster.file import read_roster_file, write_roster_file
from cluster.protocol.roster.public_part import (
    PublicPart,
    own_entry,
    read_public_part,
    roster_of,
    write_public_part,
)
from cluster.protocol.roster.roster import NodeEntry, RosterError
from cluster.protocol.wallets.backup import Backup, BackupError, backup_of, read_backup, write_backup
from cluster.protocol.wallets.backup_paper import qr_parts, qr_png, qr_text
from cluster.protocol.wallets.wallet import Wallet
from curve import SecretScalar, tagged_hash


def part_of(role: str, name: str, number: int, network: str = "regtest") -> tuple[PublicPart, bytes]:
    from assent._device.directory.datadir import make_part

    seed = Seed(bytes([number]) * 32)
    listen = "tcp://127.0.0.1:7711" if role == "coordinator" else ""
    roles = ("board",) if role == "person" else ()
    part = make_part(Config(role, name, network), seed, listen, roles, "ann" if role == "client" else "")
    return part, write_public_part(part, seed.keys(network).identity())


PARTIES = (
    ("node", "home"),
    ("node", "phone"),
    ("coordinator", "relay"),
    ("client", "laptop"),
    ("person", "ann"),
)


@cache
def parts() -> tuple[tuple[PublicPart, bytes], ...]:
    return tuple(part_of(role, name, number) for number, (role, name) in enumerate(PARTIES, 1))


def test_a_public_part_makes_the_round() -> None:
    for part, file in parts():
        assert read_public_part(file) == part


@given(st.data())
def test_an_altered_public_part_is_refused(data: st.DataObject) -> None:
    _, file = data.draw(st.sampled_from(parts()))
    at = data.draw(st.integers(0, len(file) - 1))
    new = data.draw(st.integers(0, 255))
    altered = file[:at] + bytes([new]) + file[at + 1 :]
    # a file that still parses differs only in whitespace or in the case of a hex digit
    with suppress(RosterError):
        assert read_public_part(altered) == read_public_part(file)


@given(st.binary(max_size=200))
def test_no_bytes_crash_the_readers(data: bytes) -> None:
    for reader, error in (
        (read_public_part, RosterError),
        (read_roster_file, RosterError),
        (read_backup, BackupError),
    ):
        with pytest.raises(error):
            reader(data)
        with pytest.raises(error):
            reader(b"ASSENT1/" + data)


def test_a_roster_makes_the_round_and_knows_its_own() -> None:
    roster = roster_of(tuple(part for part, _ in parts()), bytes(32))
    assert read_roster_file(write_roster_file(roster)) == roster
    for part, _ in parts():
        assert own_entry(roster, part).name == part.name
    stranger, _ = part_of("node", "home", 99)
    with pytest.raises(RosterError, match="not in the roster"):
        own_entry(roster, stranger)
    renamed, _ = part_of("node", "attic", 1)
    with pytest.raises(RosterError, match="differs from its public part"):
        own_entry(roster, renamed)


@pytest.mark.parametrize(
    ("chosen", "said"),
    [
        ([("node", "a", 1, "regtest"), ("coordinator", "b", 2, "signet")], "2 networks"),
        ([("node", "a", 1, "regtest"), ("coordinator", "a", 2, "regtest")], "duplicate"),
        ([("node", "a", 1, "regtest"), ("coordinator", "b", 1, "regtest")], "duplicate"),
        ([("node", "a", 1, "regtest")], "at least one"),
        ([("coordinator", "a", 1, "regtest")], "at least one"),
    ],
)
def test_a_senseless_roster_is_not_built(chosen: list[tuple[str, str, int, str]], said: str) -> None:
    with pytest.raises(RosterError, match=said):
        roster_of(tuple(part_of(*one)[0] for one in chosen), bytes(32))


@given(st.data())
def test_an_altered_roster_is_another_or_none(data: st.DataObject) -> None:
    roster = roster_of(tuple(part for part, _ in parts()), bytes(32))
    tree = json.loads(write_roster_file(roster))
    place = data.draw(st.sampled_from(["nodes", "coordinators", "clients", "people"]))
    entry = data.draw(st.sampled_from(tree[place]))
    key = data.draw(st.sampled_from(sorted(entry)))
    new = data.draw(st.sampled_from(["", "zz", "00" * 32, 5, None, [], ["00" * 33], "home"]))
    assume(new != entry[key])
    entry[key] = new
    with suppress(RosterError):
        assert encode(read_roster_file(json.dumps(tree).encode())) != encode(roster)


# Backups.


@cache
def made() -> tuple[Backup, Wallet]:
    world = World()
    wallet = world.make_wallet()
    view = next(iter(world.client.keygen.values()))
    return backup_of(encode(world.roster), wallet, encode(wallet.charter), view.acks), wallet


def early() -> Backup:
    """Return the backup as printed during key generation, before any acknowledgement."""
    return replace(made()[0], acks=())


def test_a_backup_makes_the_round_as_file_and_as_codes() -> None:
    backup, wallet = made()
    for data in (
        write_backup(backup),
        "\n".join(qr_parts(backup)).encode(),
        " ".join(reversed(qr_parts(backup))).encode(),
    ):
        again, read = read_backup(data)
        assert again == backup
        assert read.public.descriptor() == wallet.public.descriptor()
        assert read.acknowledged(again.acks)


def test_a_backup_says_nothing_secret() -> None:
    backup, wallet = made()
    tree = json.loads(write_backup(backup))
    names = (
        "format version release wallet network descriptor roster charter recovery_data acks others checksum"
    )
    assert set(tree) == set(names.split())
    assert tree["recovery_data"] == wallet.recovery_data.hex()


def test_codes_can_be_drawn() -> None:
    text = qr_parts(made()[0])[0]
    assert qr_png(text).startswith(b"\x89PNG")
    assert len(qr_text(text).splitlines()) > 20


@given(st.data())
def test_a_damaged_backup_is_noticed(data: st.DataObject) -> None:
    backup, _ = made()
    file = write_backup(backup)
    at = data.draw(st.integers(0, len(file) - 1))
    altered = file[:at] + bytes([data.draw(st.integers(0, 255))]) + file[at + 1 :]
    with suppress(BackupError):
        assert read_backup(altered)[0] == backup


@pytest.mark.parametrize(
    ("key", "value", "said"),
    [
        ("descriptor", "tr(evil)", "altered"),
        ("network", "mainnet", "altered"),
        ("version", 2, "version|format"),
        ("format", "x", "format"),
        ("charter", "00", "damaged"),
        ("acks", [], "damaged"),
    ],
)
def test_an_altered_backup_says_what_is_wrong(key: str, value: object, said: str) -> None:
    tree = json.loads(write_backup(made()[0]))
    tree[key] = value
    with pytest.raises(BackupError, match=said):
        read_backup(json.dumps(tree).encode())


def test_codes_that_are_missing_mixed_or_damaged_are_named() -> None:
    texts = qr_parts(early())
    last = len(texts)
    assert last > 1
    with pytest.raises(BackupError, match=f"missing: {last} of {last}"):
        read_backup("\n".join(texts[:-1]).encode())
    other = qr_parts(Backup(1, b"x" * 900, b"", b"", ()))
    with pytest.raises(BackupError, match="different backups"):
        read_backup("\n".join([*texts[:-1], other[0]]).encode())
    char = "A" if texts[0][-1] != "A" else "B"
    with pytest.raises(BackupError, match="damaged"):
        read_backup("\n".join([texts[0][:-9] + char * 9, *texts[1:]]).encode())
    with pytest.raises(BackupError):
        read_backup("\n".join(other).encode())


def test_a_later_print_has_the_codes_of_the_first_and_those_of_the_acknowledgements() -> None:
    first, later = qr_parts(early()), qr_parts(made()[0])
    assert later[: len(first)] == first
    assert [text.startswith("ASSENT1/ACKS/") for text in later[len(first) :]] == [True]
    for at in range(len(first)):  # each QR code may come from either copy
        mixed = (*later[:at], first[at], *later[at + 1 :])
        assert read_backup("\n".join(mixed).encode())[0] == made()[0]
    assert read_backup("\n".join(later[: len(first)]).encode())[0] == early()


def test_acknowledgements_that_are_damaged_or_alone_are_named() -> None:
    *texts, acks = qr_parts(made()[0])
    damaged = acks[:-9] + ("A" if acks[-9] != "A" else "B") + acks[-8:]
    with pytest.raises(BackupError, match=r"damaged .* or omit all ASSENT1/ACKS"):
        read_backup("\n".join([*texts, damaged]).encode())
    with pytest.raises(BackupError, match="main QR codes are missing"):
        read_backup(acks.encode())


def codes_of_the_first_release(backup: Backup) -> tuple[str, ...]:
    """Return the QR codes of release 1, which did not keep the acknowledgements separate."""
    exact = encode(backup)
    pieces = [exact[start : start + 800] for start in range(0, len(exact), 800)]
    checksum = tagged_hash("assent/backup/checksum", exact)[:4].hex().upper()
    return tuple(
        f"ASSENT1/{place}/{len(pieces)}/{checksum}/{b32encode(piece).decode().rstrip('=')}"
        for place, piece in enumerate(pieces, 1)
    )


def test_prints_of_the_first_release_are_read() -> None:
    assert codes_of_the_first_release(early()) == qr_parts(early())
    for backup in (early(), made()[0]):
        assert read_backup("\n".join(codes_of_the_first_release(backup)).encode())[0] == backup


def test_a_print_may_have_more_than_99_codes() -> None:
    """A cluster of 128 nodes, each with the keys of sixteen wallets."""
    backup = early()
    roster = backup.read_roster()
    secrets = (SecretScalar.from_bytes(number.to_bytes(32, "big")) for number in count(1))
    keys = (secret.point().to_bytes() for secret in secrets)
    strangers = tuple(
        NodeEntry(f"n{i}", *(sha256(f"{i}{kind}".encode()).digest() for kind in ("identity", "transport")),
            tuple(islice(keys, 16)), tuple(islice(keys, 16)), "node")
        for i in range(128 - len(roster.nodes))
    )  # fmt: skip
    backup = replace(backup, roster=encode(replace(roster, nodes=(*roster.nodes, *strangers))))
    texts = qr_parts(backup)
    assert len(texts) > 99
    assert read_backup("\n".join(texts).encode())[0] == backup
    with pytest.raises(BackupError, match=r"missing: 2, 3, .*, 21, \.\.\. of"):
        read_backup(texts[0].encode())


def test_a_backup_is_read_however_long_it_is(tmp_path: Path) -> None:
    file = tmp_path / "long"
    file.write_bytes(write_backup(early()) + b"\n" * 2**21)
    assert read_backup_file(file)[0] == early()


def test_a_line_of_the_log_is_one_line_with_each_value_quoted(capsys: pytest.CaptureFixture[str]) -> None:
    Log("node").warning("alarm", what="a\nb\x1b[2J", height=7)
    said = capsys.readouterr().err
    assert re.fullmatch(
        r"timestamp='\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{6}Z' level='warning' event='alarm' role='node' "
        r"what='a\\nb\\x1b\[2J' height=7\n",
        said,
    )
