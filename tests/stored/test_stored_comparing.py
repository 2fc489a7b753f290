# tier: quick
"""The comparisons with earlier releases report removals and allow additions."""

import copy

import click
import pytest
from stored import offered_names
from stored.command_table import table_of, taken_away
from stored.differences import differences
from stored.offered_names import described


@click.group()
def program():
    pass


@program.command()
@click.argument("file")
@click.argument("other", required=False)
@click.option("--out", required=True)
@click.option("--note", "-n")
@click.option("--network", type=click.Choice(["regtest", "mainnet"]))
def sign(**options):
    del options


TABLE = table_of(program, "assent")


def test_the_table_of_a_command():
    assert TABLE["assent sign"] == {
        "options": ["--network", "--note", "--out", "-n"],
        "arguments": ["file", "other"],
        "required": ["--out", "file"],
        "choices": {"--network": ["regtest", "mainnet"]},
    }
    assert taken_away(TABLE, TABLE) == []


@pytest.mark.parametrize(
    ("change", "said"),
    [
        (lambda table: table.pop("assent sign"), "`assent sign` is gone"),
        (lambda table: table["assent sign"]["options"].remove("-n"), "`assent sign`: `-n` is gone"),
        (
            lambda table: table["assent sign"]["arguments"].reverse(),
            "`assent sign`: its arguments were ['file', 'other'] and are ['other', 'file']",
        ),
        (
            lambda table: table["assent sign"]["arguments"].remove("other"),
            "`assent sign`: its arguments were ['file', 'other'] and are ['file']",
        ),
        (
            lambda table: table["assent sign"]["required"].append("--note"),
            "`assent sign`: `--note` is required now",
        ),
        (
            lambda table: table["assent sign"]["choices"]["--network"].remove("mainnet"),
            "`assent sign`: `--network mainnet` is gone",
        ),
    ],
)
def test_what_was_taken_away_is_found(change, said):
    now = copy.deepcopy(TABLE)
    change(now)
    assert taken_away(TABLE, now) == [said]


def test_new_commands_options_arguments_and_choices_take_nothing_away():
    now = copy.deepcopy(TABLE) | {"assent new": TABLE["assent sign"]}
    now["assent sign"]["options"].append("--new")
    now["assent sign"]["arguments"].append("new")
    now["assent sign"]["choices"]["--network"].append("signet")
    assert taken_away(TABLE, now) == []
    now["assent sign"]["choices"].clear()
    assert taken_away(TABLE, now) == []


STORED = {"wallets": [{"name": "savings", "t": 2, "wait_ms": 5}], "complaints": []}


@pytest.mark.parametrize(
    ("today", "said"),
    [
        ({"wallets": [{"name": "savings", "t": 2, "wait_ms": 4, "new": 1}], "complaints": []}, []),
        ({"wallets": [{"name": "savings", "t": 3}], "complaints": []}, ["it.wallets[0].t was 2 and is 3"]),
        ({"wallets": [{"name": "savings"}], "complaints": []}, ["it.wallets[0].t is gone"]),
        ({"wallets": STORED["wallets"]}, ["it.complaints is gone"]),
        ({"wallets": STORED["wallets"], "complaints": [1]}, ["it.complaints was [] and is [1]"]),
    ],
)
def test_a_difference_from_what_was_stored_is_found(today, said):
    assert differences(STORED, today) == said


@pytest.mark.parametrize(
    ("today", "broken"),
    [
        (lambda psbt, fee=0, note="", *, key, more=1: None, []),
        (lambda psbt, *, key: None, ["parameter `fee` is gone"]),
        (lambda psbt, fee, *, key: None, ["`fee` is required now"]),
        (lambda psbt, fee=0, *, key, more: None, ["`more` is required now"]),
        (lambda psbt, note="", fee=0, *, key: None, ["parameter `fee` has moved"]),
        (lambda psbt, *, fee=0, key: None, ["parameter `fee` has moved"]),
    ],
)
def test_a_changed_call_is_found(today, broken):
    before = {"m:f": described(lambda psbt, fee=0, *, key: None)}
    assert offered_names.taken_away(before, {"m:f": described(today)}) == [
        f"`m:f`: {what}" for what in broken
    ]


def test_a_lost_name_or_member_is_found():
    before = {"m:C": described(type("C", (), {"sign": None, "_private": None}))}
    assert offered_names.taken_away(before, {"m:C": described(type("C", (), {}))}) == [
        "`m:C`: member `sign` is gone"
    ]
    missing = dict.fromkeys(("curve:nothing", "cluster.nothing:name"))
    assert offered_names.taken_away(missing, offered_names.table_of(list(missing))) == [
        f"`{name}` does not import" for name in missing
    ]
