"""Invitations are parsed as people copy them, and an invalid one only causes an error message."""

import pytest
from worlds.pairings import fresh_invitation, raises_code

from cluster.errors import UsageError
from cluster.features.pairing.protocol.invitation import Invitation


def test_it_is_read_as_people_paste_scan_and_type_it():
    invitation = fresh_invitation()
    text = str(invitation)
    for form in (
        text,
        f"  {text}\n",
        text.replace("-", ""),
        f"assent:{text}",
        f"assent join {text}",
        f"{text[:30]}\n{text[30:]}",
        f"{text.partition('/')[0]}/{text.partition('/')[2].upper()}",
    ):
        assert Invitation.read(form) == invitation


def test_its_address_may_be_corrected_by_hand():
    invitation = fresh_invitation()
    moved = Invitation.read(str(invitation).replace("127.0.0.1", "home.example"))
    assert moved.endpoint == "tcp://home.example:7711"
    assert moved.meeting == invitation.meeting
    assert moved.line_key.public == invitation.line_key.public


def test_one_wrong_character_is_noticed():
    text = str(Invitation("127.0.0.1:7711", bytes(range(16))))  # 12 bits miss one change in 4096
    for at in range(text.index("/") + 1, len(text)):
        if text[at] != "-":
            other = "a" if text[at] != "a" else "b"
            with raises_code(UsageError, "invitation-checksum"):
                Invitation.read(text[:at] + other + text[at + 1 :])


@pytest.mark.parametrize(
    ("change", "code"),
    [
        (lambda text: text[:-1], "invitation-length"),
        (lambda text: "hello", "invalid-invitation"),
        (lambda text: "", "invalid-invitation"),
        (lambda text: text.partition("/")[2], "invalid-invitation"),
        (lambda text: text[:-1] + "!", "invitation-character"),
        (lambda text: text[:-1] + "é", "invitation-character"),
        (lambda text: text.replace(":7711", ""), "invalid-invitation"),
    ],
)
def test_what_is_wrong_with_it_is_said(change, code):
    with raises_code(UsageError, code):
        Invitation.read(change(str(fresh_invitation())))


def test_its_secret_is_in_no_repr():
    invitation = fresh_invitation()
    assert invitation.secret.hex() not in repr(invitation)
    assert repr(invitation.secret) not in repr(invitation)
