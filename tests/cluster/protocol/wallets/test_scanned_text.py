# tier: quick
"""A backup's codes are found in whatever text a scanner, an editor or a mail program leaves."""

import json
import quopri
import random
import textwrap

import pytest
from worlds.call_counts import at_most_calls

from cluster.protocol.wallets.backup import Backup, BackupError, decode_backup
from cluster.protocol.wallets.backup_codes import by_series, joined, split
from cluster.protocol.wallets.backup_paper import qr_parts

BYTES = random.Random(1).randbytes(2_000)
BACKUP = Backup(1, BYTES, b"charter", b"recovery", (bytes(64),))
CODES = qr_parts(BACKUP)
LINES = "".join(f"QR-Code:{code}\n" for code in CODES)
WRAPPED = textwrap.fill(LINES, 37)

SCANS = {
    "zbarimg": f"{LINES}scanned 4 barcode symbols from 1 images\n".encode(),
    "no line ends": "".join(CODES).encode(),
    "prefixes without line ends": LINES.replace("\n", "").encode(),
    "wrapped": WRAPPED.replace("\n", "\r\n").encode(),
    "quoted reply": f"Dear Ann,\n{textwrap.indent(WRAPPED, '> ')}\nREGARDS FROM THE OFFICE".encode(),
    "quoted-printable": quopri.encodestring(LINES.encode()),
    "UTF-16": LINES.encode("utf-16"),
    "UTF-16 read as UTF-8": LINES.encode("utf-16").decode(errors="replace").encode(),
    "code page": "\xa0".join(["Größe", *textwrap.wrap(LINES, 60)]).encode("cp1252"),
    "table": "".join(f"2027-01-03\t{code}\tQR_CODE\t2027\n" for code in reversed(CODES)).encode(),
    "JSON": json.dumps({"scans": CODES}).replace("/", "\\/").encode(),
    "lower case": LINES.lower().encode(),
    "twice, once cut short": "".join([*(f"{code[:70]}...\n" for code in CODES), LINES]).encode(),
    "twice, once misread": (LINES.replace(CODES[0][90:99], "A" * 9) + LINES).encode(),
    "a later series": "\n".join([*CODES, *split("ASSENT1/LATER", b"unknown")]).encode(),
}


@pytest.mark.parametrize("form", SCANS)
def test_codes_are_found_in_the_text_around_them(form):
    assert decode_backup(SCANS[form]).backup == BACKUP


def test_a_series_of_any_length_ends_where_its_checksum_says():
    for length in (*range(1, 12), 799, 800, 801, 1_600):
        text = "".join(f"{code}QR" for code in split("ASSENT1/NOTES", BYTES[:length]))
        assert joined(by_series(text.encode())["NOTES"]) == BYTES[:length]


@pytest.mark.parametrize(
    ("text", "named"),
    [
        (LINES.replace(CODES[1], ""), "missing: 2 of 3"),
        (LINES.replace(CODES[1], CODES[1][:500] + "."), "QR code 2 is damaged"),
        (LINES.replace(CODES[2], CODES[2][:-4]), "checksum mismatch"),
        (LINES + split("ASSENT1", BYTES)[0], "different backups"),
        ("ASSENT1/1/0/00000000/AAAA", "inconsistent numbering"),
        ("%PDF-1.4", "scan its QR codes into a text file"),
        ("", "not a backup"),
    ],
    ids=lambda value: value[-24:],
)
def test_what_is_wrong_with_a_scan_is_named(text, named):
    with pytest.raises(BackupError, match=named):
        decode_backup(text.encode())


def test_many_wrong_readings_of_each_code_are_refused_after_bounded_work(monkeypatch):
    monkeypatch.setattr("cluster.protocol.wallets.backup_codes.MAX_HASHED_BYTES", 1_000_000)
    codes = [f"ASSENT1/{number}/30/00000000/{letter * 1280}" for number in range(1, 31) for letter in "ABC"]
    with at_most_calls(20_000), pytest.raises(BackupError, match="checksum mismatch"):
        decode_backup("\n".join(codes).encode())
