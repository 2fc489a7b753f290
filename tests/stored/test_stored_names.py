"""A Python program that was written for an earlier release still imports its names and makes the same calls."""

import json

import pytest
from stored.archives import releases
from stored.offered_names import described, offered, table_of, taken_away


@pytest.mark.parametrize("file", releases("release-{}-names.json"))
def test_every_offered_name_imports_and_takes_the_same_calls(file):
    before = json.loads(file.read_text())
    assert taken_away(before, table_of(list(before))) == []


def test_every_name_that_is_offered_today_imports():
    names = offered()
    assert {"curve:Point", "cluster.audit:audit", "cluster.wallets.backup:read_backup"} <= set(names)
    assert {"assent:Waiting", "assent:Node.approve"} <= set(names)
    table = table_of(names)
    assert list(table) == names
    assert "key" in table["assent:Wallet.pay"]["required"]


@pytest.mark.parametrize(
    ("today", "broken"),
    [
        (lambda psbt, fee=0, note="", *, key, more=1: None, []),
        (lambda psbt, *, key: None, ["parameter fee is gone"]),
        (lambda psbt, fee, *, key: None, ["fee is required now"]),
        (lambda psbt, fee=0, *, key, more: None, ["more is required now"]),
        (lambda psbt, note="", fee=0, *, key: None, ["parameter fee has moved"]),
        (lambda psbt, *, fee=0, key: None, ["parameter fee has moved"]),
    ],
)
def test_a_changed_call_is_found(today, broken):
    before = {"m:f": described(lambda psbt, fee=0, *, key: None)}
    assert taken_away(before, {"m:f": described(today)}) == [f"m:f: {what}" for what in broken]


def test_a_lost_name_or_member_is_found():
    before = {"m:C": described(type("C", (), {"sign": None, "_private": None}))}
    assert taken_away(before, {"m:C": described(type("C", (), {}))}) == ["m:C: member sign is gone"]
    missing = dict.fromkeys(("curve:nothing", "cluster.nothing:name"))
    assert taken_away(missing, table_of(list(missing))) == [f"{name} does not import" for name in missing]
