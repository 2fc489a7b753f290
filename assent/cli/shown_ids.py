"""The former location of `assent._client.shown_ids`."""

from assent._client.shown_ids import store_shown

__all__ = ["store_shown"]
