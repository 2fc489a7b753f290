"""A node's terminal shows a proof whole, and approves only what was shown, with the passphrase."""

import json
import re
from itertools import count
from unicodedata import east_asian_width

import pytest
from click.testing import CliRunner
from worlds.homely import AT_NODE, PASS, Home
from worlds.message_proofs import approve_proof, request_proof
from worlds.proof_texts import IMITATION, PLAIN, WORST, part
from worlds.spends import payment

import assent
from assent.cli.commands import run
from assent.cli.common.call import PassphraseSource
from assent.cli.common.output import with_btc
from assent.node import Node
from cluster.admin.control.refusals import ListRefusals
from cluster.admin.control.requests import ListSigned
from cluster.admin.signing.proof_shown import CAUTION, text_rows
from cluster.admin.signing.recent_verbs import ListRecent
from cluster.errors import AuthenticationError
from cluster.process.party import unseal_seed

POLICY = """\
schema: 1
name: lax
network: regtest
limits:
  fee: {max: 5_000sat, max_share: unlimited}
  amount: {sent: unlimited}
  velocity: unlimited
tiers:
  - {name: any, when: {pays_only: anyone}, then: ask, unlocked: true}
"""
ROW = re.compile(r" *(\d*|\+) \| “(.*)”")
_NUMBERS = count()


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    root = tmp_path_factory.mktemp("home")
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(root)
        return Home.make(root, POLICY)


@pytest.fixture
def home(made, monkeypatch):
    monkeypatch.chdir(made.datadir.root.parent)
    return made


def ask(home, text="", paths=None):
    view = request_proof(home.world, home.wallet, text or f"{PLAIN} {next(_NUMBERS)}", paths or part(0, 1))
    home.world.run(ms=1_000)
    return view, view.subject.request_id.hex()


def at_node(home, capsys, *words, exits=0):
    capsys.readouterr()
    with home.running():
        assert run([*words, *AT_NODE]) == exits
    out, err = capsys.readouterr()
    return json.loads(out) if "--json" in words else err + out


def at_prompt(home, monkeypatch, request_id, typed):
    """Approve as a person at a terminal does. Return the exit code, the screen, and the count of passphrases."""
    reads = []
    monkeypatch.setattr(PassphraseSource, "asks", True)
    monkeypatch.setattr(PassphraseSource, "read", lambda *_, **__: reads.append(1) or b"correct horse")
    with home.running(), CliRunner().isolation(input=f"{typed}\n") as streams:
        code = run(["approve", request_id[:8], *AT_NODE])
        return code, streams[2].getvalue().decode(), len(reads)


def approves(home, view):
    return home.world.node("node0").ticket(view.subject.request_id).judgement.approves


def text_in(rows):
    """Read a text back from its rows, as a person would."""
    quoted = [match.groups() for row in rows if (match := ROW.fullmatch(row))]
    text = "".join(("\n" if label.isdigit() and label != "1" else "") + part for label, part in quoted)
    sign = re.search(r"each (.) stands for a line break", rows[0])
    for mark, code in re.findall(r"(.) for (\\\w+)", "" if ROW.fullmatch(rows[0]) else rows[0]):
        text = text.replace(mark, code.encode().decode("unicode_escape"))
    return text.replace(sign[1], "\n") if sign and not ROW.fullmatch(rows[0]) else text


@pytest.mark.parametrize("name", WORST)
def test_a_text_is_shown_whole_within_one_screen_and_none_of_it_outside_the_quotes(name):
    rows = text_rows(WORST[name])
    assert text_in(rows) == WORST[name]
    assert all(ROW.fullmatch(row) for row in rows[1:]) and len(rows) <= 18
    quoted = filter(ROW.fullmatch, rows)
    assert max(sum(1 + (east_asian_width(char) == "W") for char in f"  {row}") for row in quoted) < 80


def test_a_terminal_does_not_reword_an_amount_in_the_text():
    terminal, rows = type("Terminal", (), {"isatty": lambda _: True})(), "\n".join(text_rows(IMITATION))
    assert with_btc(rows, terminal) == rows and with_btc("5_000_000sat", terminal) != "5_000_000sat"


def test_an_unusual_space_is_spelled_out():
    legend, row = text_rows("10\xa0000")
    assert "␣ for \\xa0" in legend and row.endswith("“10␣000”")


@pytest.mark.parametrize("command", ["pending", "explain", "approve", "refuse"])
def test_each_command_shows_the_text_and_the_address_and_no_payment(home, capsys, command):
    text = IMITATION + command
    _, request = ask(home, text)
    words = {"pending": (), "approve": (request[:16], "--message", text, *PASS)}.get(command, (request,))
    shown = at_node(home, capsys, command, *words).partition(request)[2].partition("\n\n")[0]
    assert text_in(shown.splitlines()) == text
    assert "signs a text, and moves no coins" in shown and CAUTION in shown
    assert f"address of this wallet: {home.wallet.public.address(*part(0, 1))}" in shown
    assert f"wallet {home.wallet.charter.name}, from client client" in shown
    own_words = "\n".join(row for row in shown.splitlines() if not ROW.fullmatch(row))
    assert re.findall(r"\dsat|\bfee\b|txid|payee|this payment|broadcast", own_words) == []


def test_many_addresses_are_counted_and_can_be_listed(home, capsys):
    view, request = ask(home, paths=part(0, 250))
    addresses = [home.wallet.public.address(path) for path in part(0, 250)]
    assert "250 addresses of this wallet" in (short := at_node(home, capsys, "pending"))
    assert addresses[9] not in short and "\n  ".join(addresses) in at_node(
        home, capsys, "pending", "--verbose"
    )
    [facts] = [it for it in at_node(home, capsys, "pending", "--json")["pending"] if it["id"] == request]
    assert facts["proof"] == {"text": view.subject.proof.text, "addresses": addresses, "same_text": []}
    assert not {"sent_sats", "fee_sats", "txid", "payments"} & facts.keys()
    at_node(home, capsys, "approve", request, "--message", view.subject.proof.text, *PASS)
    assert f"{request[:16]} signs a text for 250 addresses" in at_node(home, capsys, "pending")


def test_a_script_approves_a_proof_only_by_naming_its_text(home, capsys):
    view, request = ask(home)
    text, paying = view.subject.proof.text, home.world.request(home.wallet, payment(home.wallet))
    home.world.run(ms=1_000)
    for words, code in (
        ((request, "--yes"), "proof-text-needed"),
        ((request,), "proof-text-needed"),
        ((request, "--yes", "--message", text + " "), "proof-text-differs"),
        ((paying.subject.request_id.hex(), "--yes", "--message", text), "proof-text-differs"),
    ):
        assert at_node(home, capsys, "approve", *words, "--json", *PASS, exits=2)["error"]["code"] == code
    assert not approves(home, view) and not approves(home, paying)
    at_node(home, capsys, "approve", request[:8], "--yes", "--message", text, *PASS)
    assert approves(home, view)


def test_a_program_for_small_payments_approves_no_proof(home):
    view, request = ask(home)
    with (
        home.running(),
        assent.Node.open(home.datadir.root, passphrase="correct horse", network="regtest") as node,
    ):
        [matter] = [it for it in node.pending() if it.id == request]
        assert matter.warnings == [CAUTION]
        for options, code in (({}, "proof-text-needed"), ({"text": "another"}, "proof-text-differs")):
            with pytest.raises(assent.UsageError) as refused:
                node.approve(request, **options)
            assert refused.value.code == code and not approves(home, view)
        node.approve(request, text=matter.proof.text)
    assert approves(home, view)


def test_the_token_of_an_unlocked_terminal_approves_no_proof(home, monkeypatch):
    view, request = ask(home)
    monkeypatch.setattr("cluster.admin.sessions.Sessions.check_token", lambda *_: None)
    monkeypatch.setattr("cluster.process.lending.stored_token", lambda _: bytes(32))
    with home.running(), pytest.raises(AuthenticationError) as refused:
        Node(home.datadir).approve_unlocked(request, bytes(32))
    assert refused.value.code == "passphrase-required" and not approves(home, view)
    code, _, passphrases = at_prompt(home, monkeypatch, request, "yes")
    assert (code, passphrases) == (0, 1) and approves(home, view)


@pytest.mark.parametrize(("typed", "approved"), [("all", 4), ("yes", 1), ("no", 0)])
def test_the_parts_of_reserves_take_one_passphrase_and_no_other_text_comes_along(
    home, monkeypatch, typed, approved
):
    text = f"reserves, answered with {typed}"
    parts = [ask(home, text, part(number))[0] for number in range(4)]
    other, _ = ask(home, text + " ", part(4))
    code, screen, passphrases = at_prompt(home, monkeypatch, parts[0].subject.request_id.hex(), typed)
    assert "3 other requests have the same text" in screen and "Type all for these 4 requests" in screen
    assert all(view.subject.request_id.hex()[:16] in screen for view in parts)
    assert [approves(home, view) for view in (*parts, other)] == [True] * approved + [False] * (5 - approved)
    assert (code, passphrases) == ((0, 1) if approved else (4, 0))


def test_a_script_and_a_part_that_was_refused_elsewhere_stay_out_of_approving_together(
    home, capsys, monkeypatch
):
    first, second, refused, last = (ask(home, "reserves, contested", part(number))[0] for number in range(4))
    approve_proof(home.world, refused, ["node1"], yes=False)
    home.world.run(ms=2_000)
    at_node(
        home,
        capsys,
        "approve",
        first.subject.request_id.hex(),
        "--yes",
        "--message",
        "reserves, contested",
        *PASS,
    )
    assert not approves(home, second)
    assert "refused this text" in at_node(home, capsys, "explain", refused.subject.request_id.hex())
    at_prompt(home, monkeypatch, second.subject.request_id.hex(), "all")
    assert [approves(home, view) for view in (second, refused, last)] == [True, False, True]


def test_no_list_of_payments_has_a_proof(home):
    (signed, signed_id), (_, refused_id), (_, open_id) = ask(home), ask(home), ask(home)
    with home.running():
        node = Node(home.datadir)
        node.approve(signed_id, unseal_seed(home.datadir, b"correct horse").keys("regtest").identity().sign)
        node.refuse(refused_id)
    approve_proof(home.world, signed, ["node1"])
    assert home.world.run(lambda: signed.final is not None)
    home.world.run(ms=2_000)
    with home.running():
        assert node._call(ListSigned(home.wallet.charter.name)).signed == []
        assert node._call(ListRefusals()).transfers == []
        recent = node._call(ListRecent(home.wallet.wallet_id, signed.subject.client, own=True)).requests
        assert {signed_id, refused_id, open_id}.isdisjoint(row[0] for row in recent)
