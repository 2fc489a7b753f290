# tier: quick
"""What a command shows and advises does not depend on how our own sentences are worded."""

from types import SimpleNamespace

import pytest

from assent._client.channels.opening.opening_errors import opening_error
from assent._device.inbox import lock_times
from assent._device.policies.allow_payee import AwaitingConsents
from assent.cli.common import hints
from assent.cli.request_rows import spend_rows
from cluster.errors import ChainError, NonceError
from cluster.features.airgap.device import errors
from cluster.features.channels.host.troubles import shown
from cluster.features.channels.protocol.members.orders import Refused
from cluster.protocol.messages.spending.offline import BundleReply, Outcome
from cluster.protocol.payees.shown import Payment
from lightning import values

ADA = "bcrt1q757psqtrwz2n0pmjxnzva5vx9rcwkn2x05088g"
NODE = "node:02" + "ab" * 32
SCRIPT = "6a" + "cd" * 40


def test_each_name_is_below_its_payee_and_never_below_an_invoices_words():
    lines = [
        f"pay 1sat to {NODE}",
        f"  pay 1sat to {ADA}",
        f"pay 2sat to {ADA}",
        f"pay 3sat to ({SCRIPT[:48]})",
    ]
    payees = [Payment(NODE, 1, "Shop"), Payment(ADA, 2, "Ada"), Payment(f"script:{SCRIPT}", 3, "Data")]
    rows = spend_rows(lines, payees, None)
    assert len(rows) == 7 and "Shop" in rows[1] and "Ada" in rows[4] and "Data" in rows[6]


def test_other_owners_learn_how_to_add_the_payee():
    assert f"assent policy allow {ADA}" in AwaitingConsents(("whoever owns home",), ADA, "ab").describe()


def test_the_fee_hint_names_the_commands_own_option_once():
    error = ChainError("too low", code="replacement-fee-too-low")
    hints.hint_at_fee_option(error, "--fee-rate")
    error.args = (f"{error}; nothing was sent",)
    assert hints.with_hint(error).count("--fee") == 1 and "--fee-rate RATE" in hints.with_hint(error)


def test_a_round_trip_gets_the_cause_without_the_advice(monkeypatch):
    monkeypatch.setitem(errors._ERRORS, Outcome.NONCES_LOST, (NonceError, "gone"))
    monkeypatch.setitem(errors._AGAIN, Outcome.NONCES_LOST, "export it; carry it")
    roster = SimpleNamespace(nodes=(), leaving=())
    error = errors.bundle_error(BundleReply(Outcome.NONCES_LOST), roster, is_import=True)
    assert (str(error), error.facts["cause"]) == ("gone; export it; carry it", "gone")


@pytest.mark.parametrize("words", ["no", "no; pay me first"])
def test_a_peers_words_do_not_displace_our_advice(words):
    error = opening_error(Refused("peer-error", f'the peer says "{words}"'), "no channel")
    assert "choose another peer" in str(error)


def test_a_hosts_advice_is_a_field_that_survives_the_wire_and_displaces_ours():
    sent = values.encode(shown(values.Refusal("peer-error", "it says no; twice", "wait")))
    refused = values.decode(sent, Refused)
    assert (refused.why, refused.advice) == ("it says no; twice", "wait")
    assert str(opening_error(refused, "no channel")).count("; ") == 2
    assert shown(values.Refusal("peer-error", "x" * 500, "wait")) == Refused("peer-error", "x" * 500)


def test_a_locks_line_gets_its_distance(monkeypatch):
    wallet = SimpleNamespace(public=SimpleNamespace(network=None))
    monkeypatch.setattr("assent._client.datadir.wallets.shown_wallet", lambda *_: (wallet, None))
    monkeypatch.setattr("assent._client.syncing.present.present_at", lambda *_: None)
    monkeypatch.setattr(lock_times, "blocks_ahead", lambda *_: 5)
    monkeypatch.setattr(lock_times, "height_line", lambda height, _, ahead: f"{height} is {ahead} away")
    monkeypatch.setattr(lock_times, "RequestShown", SimpleNamespace)
    monkeypatch.setattr(lock_times, "replace", lambda _, **fields: fields)
    lines = ["other", "900 is None away"]
    request = SimpleNamespace(
        wallet="", locked={"height": 900}, lock_blocks_ahead=None, lines=lines, warnings=lines[1:]
    )
    shown = lock_times.with_lock_distance(SimpleNamespace(beside=str), request)
    assert (shown["lines"], shown["warnings"]) == (["other", "900 is 5 away"], ["900 is 5 away"])
