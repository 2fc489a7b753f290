"""Payee files are read in the formats that people save, and the profile pins them by digest."""

from __future__ import annotations

from pathlib import Path

import pytest
from worlds.codes import has_code

from cluster.errors import ConfigError
from cluster.io.settings.files import profile_of_texts
from cluster.io.settings.payee_files import read_payees, with_payee_lists
from policy.profile.payee_lists import packed, payees_digest, unpacked
from taproot import Network, address_to_script, script_to_address

NET = Network.REGTEST
SCRIPTS = [b"\x00\x14" + bytes([number]) * 20 for number in range(9)]
ANN, BOB, CID = (str(script_to_address(script, NET)) for script in SCRIPTS[:3])
ABROAD = str(script_to_address(SCRIPTS[4], Network.MAINNET))
POLICY = """\
schema: 1
name: shop
network: regtest
lists:
  staff: [file:staff.csv]   # those who are paid each month
limits: {amount: {sent: unlimited}, velocity: unlimited}
tiers:
  - {name: pay, when: {pays_only: [staff, own]}, then: approve}
"""


@pytest.mark.parametrize(
    "text",
    [
        f"{ANN}\n{BOB}\n",
        f"{BOB}\n{ANN}",
        f"\ufeff{ANN}\r\n\r\n{BOB}\r\n",
        f"# staff\n\n  {ANN}   # ann\n{BOB.upper()}\n",
        f"name,address\nann,{ANN}\nbob,{BOB}\n",
        f"# of May\nAddress;Name\n{ANN};\"Doe; Ann\"\n\n{BOB};Bob\n",
        f"name\taddress\nann\t{ANN}\nbob\tbitcoin:{BOB}?amount=1\n",
    ],
)  # fmt: skip
def test_every_way_to_write_a_list_means_the_same(tmp_path: Path, text: str) -> None:
    (tmp_path / "staff.csv").write_bytes(text.encode())
    assert read_payees(tmp_path / "staff.csv", NET) == set(SCRIPTS[:2])


@pytest.mark.parametrize(
    ("text", "says"),
    [
        (f"{ANN}\n\n{BOB}\n{ANN.upper()}\n", r"line 4: .* is a duplicate of line 1"),
        (f"{ANN}\n# x\n{ABROAD}\n", r"line 3: .* is not for regtest"),
        (f"{ANN}\n{BOB[:-1]}q\n", "line 2: .* not a Bitcoin address"),
        (f"name,address\nann,{ANN}\nbob\n", "line 3: "),
        (f'name,address\n"ann,{ANN}\nbob,{BOB}\n', "line 2: a quote is not closed"),
        ("".join(f"x{n}\n" for n in range(8)), "line 5: .*; and 3 more"),
        ("# nobody\n\n", "has no payees"),
    ],
)  # fmt: skip
def test_what_is_wrong_is_named_by_its_line(tmp_path: Path, text: str, says: str) -> None:
    (tmp_path / "staff.csv").write_text(text)
    with pytest.raises(ConfigError, match=says) as caught:
        read_payees(tmp_path / "staff.csv", NET)
    assert "staff.csv" in str(caught.value)


def test_the_text_that_is_sent_on_says_exactly_whom_it_means(tmp_path: Path) -> None:
    (tmp_path / "staff.csv").write_text(f"{ANN}\n{BOB}\n")
    text, lists = with_payee_lists(POLICY, tmp_path, NET)
    [(digest, data)] = lists
    assert text == POLICY.replace("staff.csv", f"staff.csv#{digest.hex()}")
    assert unpacked(data) == set(SCRIPTS[:2])
    assert with_payee_lists(text, tmp_path, NET) == (text, lists)
    (tmp_path / "staff.csv").write_text(f"# the other way round\n{BOB}\n{ANN}\n")
    assert with_payee_lists(POLICY, tmp_path, NET) == (text, lists)
    (tmp_path / "staff.csv").write_text(f"{ANN}\n")
    with pytest.raises(ConfigError, match="line 5", check=has_code("payee-list-changed")):
        with_payee_lists(text, tmp_path, NET)
    (tmp_path / "staff.csv").unlink()
    assert with_payee_lists(text, tmp_path, NET) == (text, ())


def test_a_profile_has_one_digest_whether_its_list_is_here_or_not(tmp_path: Path) -> None:
    (tmp_path / "staff.csv").write_text(f"{ANN}\n{BOB}\n")
    text, lists = with_payee_lists(POLICY.replace("[file:", f"[{ANN}, file:"), tmp_path, NET)
    here, away = profile_of_texts(text, "", lists), profile_of_texts(text, "")
    assert here.digest == away.digest
    assert (here.listed_scripts, here.missing_payees) == (set(SCRIPTS[:2]), frozenset())
    assert away.missing_payees == {lists[0][0]}
    other = packed(SCRIPTS[:3])
    changed = text.replace(lists[0][0].hex(), payees_digest(other).hex())
    assert profile_of_texts(changed, "").digest != here.digest
    assert address_to_script(ANN, NET) in away.listed_scripts


@pytest.mark.parametrize(
    "change", [lambda data: data[:-1], lambda data: data + data, lambda data: data[21:] + data[:21]]
)
def test_only_the_one_form_of_a_packed_list_is_taken(change) -> None:
    data = packed(SCRIPTS[:2])
    with pytest.raises(ValueError, match="malformed payee list"):
        unpacked(change(data))


def test_a_raw_text_without_digests_does_not_load() -> None:
    with pytest.raises(ConfigError, match="without its digest"):
        profile_of_texts(POLICY, "")
