"""The exception and the codes for an invalid request. Importing this module does not load the PSBT parser."""

from __future__ import annotations

SUSPENDED = "request-suspended"
"""The refusal code for a request whose sender is suspended at this node."""

NOT_A_MEMBER = "request-not-member"
"""The refusal code for a request whose sender has left the roster, or does not yet count in the wallet."""

VOID_REQUESTS = {
    SUSPENDED: "is suspended at this node; `assent member resume` ends that",
    NOT_A_MEMBER: "has left the cluster, or too few of this wallet's nodes have approved it; see `assent member list`",
}


class BadRequest(Exception):
    """A request is invalid. `code` is stable, and the text is for the user."""

    def __init__(self, code: str, text: str) -> None:
        super().__init__(text)
        self.code = code
