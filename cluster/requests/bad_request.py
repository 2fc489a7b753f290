"""What is raised for a request that makes no sense; apart, so that to catch it loads nothing that reads one."""

from __future__ import annotations


class BadRequest(Exception):
    """A request that cannot be understood, with a stable code and one sentence for people."""

    def __init__(self, code: str, text: str) -> None:
        super().__init__(text)
        self.code = code
