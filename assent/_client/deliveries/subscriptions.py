"""Remembers since when each entry of `webhooks` and `notify` has been in service.yaml.

This is a file of its own, because it must outlast a wallet database: after a rebuild, an old endpoint gets the new
event log from its start, whereas a new endpoint gets no history.
"""

from __future__ import annotations

import hashlib
import secrets
from collections.abc import Sequence
from pathlib import Path

from msgspec import DecodeError, Struct, json

from assent._client.settings.service_config import NotifyConfig, ServiceConfig, WebhookConfig
from cluster.errors import StateError
from cluster.io.presence import exists
from cluster.io.storage.files import read_private, write_private

__all__ = [
    "Entry",
    "Subscription",
    "destination_id",
    "find_subscriptions",
    "has_subscribed",
    "restore_subscriptions",
    "subscribe",
]

Entry = WebhookConfig | NotifyConfig

_FILE = "subscriptions.json"
_ALL_WALLETS = "*"


class Subscription(Struct, frozen=True):
    """An entry of service.yaml over time.

    Attributes:
        id: random. The wallet databases store the entry's progress under it.
        destination: a hash of the URL or the command.
        secret_hash: a hash of a webhook's secret, or "".
        wallets: when the entry began to cover each wallet name, or `*`, in Unix milliseconds.
    """

    id: str
    destination: str
    secret_hash: str
    wallets: dict[str, int]

    def since_ms(self, wallet: str) -> int | None:
        """Return when the entry began to cover a wallet, or None if it does not."""
        return self.wallets.get(wallet, self.wallets.get(_ALL_WALLETS))


def subscribe(directory: Path, config: ServiceConfig, now_ms: int) -> list[Subscription]:
    """Store and return a subscription for each webhook and then each `notify` entry, and forget all others."""
    entries: list[Entry] = [*config.webhooks, *config.notify]
    stored = _read(directory)
    updated = [
        _updated(entry, old, now_ms) for entry, old in zip(entries, _match(stored, entries), strict=True)
    ]
    if updated != stored:
        write_private(directory / _FILE, json.encode(updated))
    return updated


def has_subscribed(directory: Path) -> bool:
    """Return True if the service has ever started here with a webhook or a `notify` entry."""
    return exists(directory / _FILE)


def restore_subscriptions(directory: Path, of_webhooks: Sequence[Subscription]) -> None:
    """Replace the subscriptions of all webhooks, and keep those of the `notify` entries."""
    notified = [subscription for subscription in _read(directory) if not subscription.secret_hash]
    write_private(directory / _FILE, json.encode([*of_webhooks, *notified]))


def find_subscriptions(directory: Path, entries: Sequence[Entry]) -> list[Subscription | None]:
    """Return the subscription of each entry, or None if the service has not started with that entry yet."""
    return _match(_read(directory), entries)


def _read(directory: Path) -> list[Subscription]:
    file = directory / _FILE
    try:
        return json.decode(read_private(file), type=list[Subscription]) if exists(file) else []
    except DecodeError:
        raise StateError(
            f"{file}: is damaged; delete it, and webhooks and notifications start again with the next event",
            code="subscriptions-damaged",
        ) from None


def _match(stored: Sequence[Subscription], entries: Sequence[Entry]) -> list[Subscription | None]:
    """Match by destination, or else by secret, so that a webhook keeps its place when one of the two changes."""
    unmatched = {subscription.destination: subscription for subscription in stored}
    matched = [unmatched.pop(destination_id(entry), None) for entry in entries]
    by_secret = {old.secret_hash: old for old in unmatched.values() if old.secret_hash}
    return [
        old or by_secret.pop(_secret_hash(entry), None) for old, entry in zip(matched, entries, strict=True)
    ]


def _updated(entry: Entry, old: Subscription | None, now_ms: int) -> Subscription:
    old = old or Subscription(secrets.token_hex(8), "", "", {})
    names = entry.only.wallets or (*old.wallets, _ALL_WALLETS)
    wallets = {name: old.since_ms(name) or now_ms for name in names}
    return Subscription(old.id, destination_id(entry), _secret_hash(entry), wallets)


def destination_id(entry: Entry) -> str:
    """Return a hash of an entry's URL or command."""
    named = (
        ["webhook", entry.url] if isinstance(entry, WebhookConfig) else ["notify", entry.ntfy, entry.command]
    )
    return hashlib.sha256(json.encode(named)).hexdigest()


def _secret_hash(entry: Entry) -> str:
    return hashlib.sha256(entry.secret).hexdigest() if isinstance(entry, WebhookConfig) else ""
