"""The JSON in which webhooks and commands get a wallet's event."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

from msgspec import json

from assent._client.payment_state.events.event_log import WalletEvent

__all__ = ["event_body"]

_UNIX_EPOCH = datetime.fromtimestamp(0, UTC)


def event_body(event: WalletEvent, **more: str) -> bytes:
    """Return an event as the JSON payload of Standard Webhooks, with any further fields."""
    timestamp = _UNIX_EPOCH + timedelta(milliseconds=event.time_ms)
    return json.encode({"type": event.type, "timestamp": timestamp, "data": event, **more})
