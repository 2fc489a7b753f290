"""Writes the wallet service's events to its log."""

from __future__ import annotations

import time
from collections import OrderedDict
from threading import Lock

from assent._client.retrying import ServiceTrouble
from assent.events import Event, Level
from assent.log import Log
from assent.service.events import StatusChanged

__all__ = ["EventLog"]

_REPEAT_AFTER_S = 3600.0
_MAX_REMEMBERED = 1024

_MEANINGS = {
    "queued": "waits for the service to draft its transaction",
    "awaiting_approval": "waits for the nodes and approvers",
    "signed": "is signed, and is not yet known to be on the network",
    "broadcast": "was accepted by the network, and is unconfirmed",
    "confirmed": "is in a block",
    "cancelling": "is being cancelled, and can still be mined",
    "cancelled": "was cancelled on the chain",
    "withdrawn": "was withdrawn",
    "failed": "has failed; `assent payments` says why",
}


class EventLog:
    """Logs events from any thread. An event that recurs, such as a backend's warning, is logged once an hour.

    Only the most recently seen events are remembered, so time and memory do not grow with the number of payments.
    """

    def __init__(self) -> None:
        self._log, self._lock = Log("service"), Lock()
        self._logged_at = OrderedDict[str, float]()

    def __call__(self, event: Event) -> None:
        """Log an event, unless it is a detail or a repeat."""
        if event.level is not Level.DETAIL and self._is_news(text := event.describe().strip()):
            is_warning = event.level in (Level.WARNING, Level.REFUSAL)
            (self._log.warning if is_warning else self._log.info)(text, **_fields(event))

    def _is_news(self, text: str) -> bool:
        now_s = time.monotonic()
        with self._lock:
            logged_at = self._logged_at.pop(text, -_REPEAT_AFTER_S)
            is_news = now_s - logged_at >= _REPEAT_AFTER_S
            self._logged_at[text] = now_s if is_news else logged_at
            if len(self._logged_at) > _MAX_REMEMBERED:
                self._logged_at.popitem(last=False)
        return is_news


def _fields(event: Event) -> dict[str, str]:
    match event:
        case StatusChanged(payment=payment, status=status):
            message = f"payment {payment} {_MEANINGS[status]}"
            return {"payment": payment, "status": str(status), "message": message}
        case ServiceTrouble(payment=payment, code=code) if payment:
            return {"payment": payment, "code": code}
        case _:
            return {"code": str(event.code)} if hasattr(event, "code") else {}
