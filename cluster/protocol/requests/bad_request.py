"""The exception for an invalid request. It has its own module so that catching it does not load the PSBT parser."""

from __future__ import annotations


class BadRequest(Exception):
    """A request is invalid. `code` is stable, and the text is for the user."""

    def __init__(self, code: str, text: str) -> None:
        super().__init__(text)
        self.code = code
