from __future__ import annotations

import os

import pytest
from worlds.pairings import fresh_invitation
from worlds.phones import COORDINATOR, PHONE

from cluster.errors import UsageError
from cluster.features.pairing.protocol.gateway import GatewayLink, PairingSeal, answer_to, who_answered

PAGE = "https://wallet.example/"


def test_an_answer_shows_who_it_is_to_this_gateway_and_challenge_only() -> None:
    challenge = os.urandom(32)
    answer = answer_to(challenge, COORDINATOR, PHONE)
    assert who_answered(answer, challenge, COORDINATOR) == PHONE.public
    assert who_answered(answer, os.urandom(32), COORDINATOR) == b""
    assert who_answered(answer, challenge, os.urandom(32)) == b""
    assert who_answered(answer[:-1], challenge, COORDINATOR) == b""


def test_only_the_invitation_opens_what_passes_to_the_table() -> None:
    seal, other = PairingSeal(b"s" * 16), PairingSeal(b"t" * 16)
    question, answer = seal.question(b"who is there", os.urandom(24)), seal.answer(b"home", os.urandom(24))
    assert seal.read_question(question) == b"who is there"
    assert seal.read_answer(answer) == b"home"
    assert other.read_question(question) is None
    assert seal.read_question(answer) is None, "nothing can be sent back as if it were the other's"
    assert seal.read_answer(question) is None
    assert seal.read_question(question[:-1] + bytes([question[-1] ^ 1])) is None
    assert seal.read_question(b"") is None


def test_a_link_leads_back_to_what_it_was_made_of() -> None:
    invitation = fresh_invitation()
    joins = GatewayLink.read(str(GatewayLink(PAGE, "home.example:443", invitation)))
    assert joins.invitation is not None
    assert (joins.page, joins.where, joins.invitation.secret) == (PAGE, "home.example:443", invitation.secret)
    assert GatewayLink.read(f"{PAGE}#d=[::1]:7712") == GatewayLink(PAGE, "[::1]:7712")
    assert GatewayLink.read("#d=127.0.0.1:7712").page == ""
    assert invitation.secret.hex() not in repr(joins)


@pytest.mark.parametrize(
    "text", ["", PAGE, f"{PAGE}#d=", f"{PAGE}#d=home", f"{PAGE}#j=home:1/abcd", "#x=1:1"]
)
def test_another_link_is_named(text: str) -> None:
    with pytest.raises(UsageError):
        GatewayLink.read(text)
