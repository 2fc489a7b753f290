# tier: quick
"""An invitation is read as chats and people pass it on."""

import pytest

from cluster.features.pairing.protocol.invitation import Invitation


@pytest.mark.parametrize("where", ["127.0.0.1:7711", "[::1]:7711", "my-home.example:7711", "assent:7711"])
@pytest.mark.parametrize(
    "form",
    [
        "{}.",
        "`{}`",
        "```\n{}\n```",
        "“{}”!",
        "<{}>",
        "> {}",
        "Assent join {}",
        "$ ASSENT JOIN\n  '{}'",
        "Hi, run this at 8: `assent join {}`.",
        "here it is: {}\u200b",
        "assent:{}",
    ],
)
@pytest.mark.parametrize("dash", ["-", "–"])
def test_row_24_an_invitation_from_a_chat_is_read(where, form, dash):
    invitation = Invitation(where, bytes(range(16)))
    assert Invitation.read(form.format(str(invitation).replace("-", dash))) == invitation


@pytest.mark.parametrize("at", range(1, 20))
def test_row_24_a_line_break_in_the_address_changes_nothing(at):
    invitation = Invitation("home.example:7711", bytes(range(16)))
    assert Invitation.read(f"{str(invitation)[:at]}\n{str(invitation)[at:]}") == invitation
