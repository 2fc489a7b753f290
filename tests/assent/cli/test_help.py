# tier: quick
"""`assent --help`, `assent help`, and suggestions for a mistyped command."""

import re
import shlex

import click
import pytest
from pages.typed_commands import found

from assent.cli.command_table import COMMANDS, GROUPS, SYNONYMS
from assent.cli.commands import run
from tools.command_tree import commands_below

COMMON = [
    "--passphrase-file",
    "--passphrase-fd",
    "--datadir",
    "--network",
    "--json",
    "--verbose",
    "--debug",
    "--help",
]


def printed(capsys, *arguments):
    assert run(arguments) == 0
    return capsys.readouterr().out


def examples(command):
    return [
        line.strip() for text in command.paragraphs if "Example" in text for line in text.splitlines()[2:]
    ]


def test_the_first_help_fits_one_screen_and_says_how_to_list_everything(capsys):
    text = printed(capsys, "--help")
    assert len(text.splitlines()) <= 24
    assert max(map(len, text.splitlines())) < 80
    assert {*GROUPS["Everyday"], "start", "join"} <= set(re.findall(r"^  ([a-z]+)  ", text, re.MULTILINE))
    assert f"`assent help` lists all {len(COMMANDS)} commands" in text


def test_the_help_starts_with_the_everyday_commands_and_lists_each_once(capsys):
    text = printed(capsys, "help")
    assert re.findall(r"^(\S.*):$", text, re.MULTILINE) == list(GROUPS)
    listed = re.findall(r"^  ([a-z]+)  ", text, re.MULTILINE)
    assert listed == list(COMMANDS)
    assert listed[:3] == ["balance", "receive", "pay"]


@pytest.mark.parametrize("words", [["pay"], ["policy"], ["policy", "allow"]])
def test_the_help_command_prints_what_the_option_prints(words, capsys):
    assert printed(capsys, "help", *words) == printed(capsys, *words, "--help")


@pytest.mark.parametrize(
    ("words", "suggestion"),
    [
        (["blance"], "`assent balance`"),
        (["send"], "`assent pay`"),
        (["who-can"], "`assent policy who-can`"),
        (["nwc"], "`assent token create --nwc`"),
        (["paywall"], "`assent pages sell-a-page`"),
        (["PAY"], "`assent pay`"),
        (["help", "histroy"], "`assent history`"),
        (["policy", "alow"], "; did you mean `assent policy allow`"),
        (["help", "policy", "alow"], "; did you mean `assent policy allow`"),
        (["policy", "xyzzy"], "; `assent help policy` lists the commands"),
        (["xyzzy\x1b[2J"], "`assent help`"),
    ],
)
def test_an_unknown_command_gets_a_suggestion(words, suggestion, capsys, last_error):
    assert (run(words), last_error()) == (2, "unknown-command")
    [line] = capsys.readouterr().err.splitlines()
    assert suggestion in line
    assert line.isprintable()


@pytest.mark.parametrize(
    ("option", "advice"),
    [("--dry-rn", "did you mean `--dry-run`?"), ("-z", "`assent help pay` lists the options")],
)
def test_an_unknown_option_gets_a_suggestion(option, advice, capsys, last_error):
    assert (run(["pay", option]), last_error()) == (2, "usage")
    assert capsys.readouterr().err == f"assent: no such option '{option}'; {advice}\n"


def test_a_value_that_is_no_number_is_called_so(capsys, last_error):
    assert (run(["wallet", "refresh", "--threshold", "x"]), last_error()) == (2, "usage")
    assert capsys.readouterr().err.endswith("'--threshold': 'x' is not a whole number.\n")


def test_the_help_of_pay_says_when_a_repeat_pays_again(capsys):
    assert "exits with code 11, unless it has --again or a new --key" in " ".join(
        printed(capsys, "help", "pay").split()
    )


def test_a_synonym_names_a_command_and_hides_none():
    assert {line.split()[0] for line in SYNONYMS.values()} <= {*COMMANDS, "--version"}
    assert not set(SYNONYMS) & set(COMMANDS)


def test_common_options_come_last(capsys):
    for command in (command for name in COMMANDS for command in commands_below(name)):
        options = printed(capsys, *command.name.split()[1:], "--help").partition("\nOptions:\n")[2]
        flags = re.findall(r"^  (?:-\w, )?(--[a-z-]+)", options, re.MULTILINE)
        assert flags == sorted(flags, key=COMMON.__contains__), command.name


@pytest.mark.parametrize("name", GROUPS["Everyday"])
def test_an_everyday_command_shows_an_example(name):
    [command] = commands_below(name)
    assert any(line.startswith(f"assent {name}") for line in examples(command))


def test_every_example_parses():
    lines = [line for name in COMMANDS for command in commands_below(name) for line in examples(command)]
    for line in filter(lambda line: line.startswith("assent "), lines):
        command, words = found(shlex.split(re.split(r" [|>] ", line)[0], comments=True)[1:])
        assert not isinstance(command, click.Group), line
        command.make_context("assent", words)
