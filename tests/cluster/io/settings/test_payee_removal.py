"""Removing a payee from a policy's text changes that list and nothing else."""

from __future__ import annotations

import pytest
from worlds.noting import ACME, BOLT
from worlds.pairings import READY

from cluster.io.settings.files import profile_of_texts
from cluster.io.settings.payees import with_payee, without_payee, without_scripts
from policy.comparing.diff import Direction, compare
from policy.profile.payee_lists import packed, payees_digest
from taproot import Network
from taproot.scripts import address_to_script

COMPANY = READY["company"]


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("lists: {a: [x, z, {descriptor: x, first: 0}], b: [x]}\n", "lists: {a: [z, ], b: [x]}\n"),
        ("lists:\n  a: [\n    x,  # c\n    z,  # d\n  ]\n", "lists:\n  a: [\n    z,  # d\n  ]\n"),
        ("lists:\n  a:\n  - descriptor: x\n    last: 1 # e\n  - z # d\n  - 'x'", "lists:\n  a:\n  - z # d\n"),
        ("lists: # é\r\n  a:  # k\r\n    - {descriptor: x} # f\r\n", "lists: # é\r\n  a: []  # k\r\n"),
        ("lists: {b: [x]}\n", "lists: {b: [x]}\n"),
    ],
)
def test_an_item_goes_with_its_comment_in_any_layout(before, after):
    assert without_payee(before, "a", "x".__eq__) == after


def test_a_layout_that_cannot_be_edited_is_refused():
    with pytest.raises(ValueError, match="layout"):
        without_payee("lists:\n  a: [x\n    , z]\n", "a", "x".__eq__)


def test_removing_a_payee_undoes_adding_it():
    assert without_payee(with_payee(COMPANY, "suppliers", ACME, "acme"), "suppliers", ACME.__eq__) == COMPANY


def test_a_list_without_its_last_payee_loads_is_tighter_and_can_grow_again():
    text = COMPANY.replace("    - own\n", f"    - {ACME}\n").replace(
        "pay: {own: 0.5btc}", "pay: {suppliers: 0.5btc}"
    )
    emptied = without_payee(text, "suppliers", ACME.__eq__)
    old = profile_of_texts(text, "")
    assert compare(old, profile_of_texts(emptied, "")).direction is Direction.TIGHTER
    assert profile_of_texts(with_payee(emptied, "suppliers", ACME), "").digest == old.digest


def test_a_payee_leaves_the_file_of_one_list_only():
    acme, bolt = (address_to_script(address, Network.REGTEST) for address in (ACME, BOLT))
    file = packed([acme, bolt])
    item = f"    - file:staff.csv#{payees_digest(file).hex()}\n"
    text = COMPANY.replace("    - own\n", f"{item}  other:\n{item}")
    edited, payees = without_scripts(text, ((payees_digest(file), file),), "suppliers", [acme])
    lists = profile_of_texts(edited, "", payees).lists
    assert (lists["suppliers"].scripts, lists["other"].scripts) == ({bolt}, {acme, bolt})
    with pytest.raises(ValueError, match="missing"):
        without_scripts(text, (), "suppliers", [acme])
