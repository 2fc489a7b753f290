"""Keeps the webhooks of service.yaml in the record log, so that a machine which takes over can deliver to them.

The file normally decides, and the log follows when the service starts. After the log was replaced, the log decides
once, and the file follows. `webhooks.stale` marks that time, and lists the entries that the file had when it began, so
that the owner's later edits still count.

Delivering from the log alone would keep the owner from removing a webhook by editing the file.
"""

from __future__ import annotations

import hmac
import os
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from hashlib import sha256
from pathlib import Path
from typing import ClassVar

from msgspec import DecodeError, Struct, json, msgpack

from assent._client.datadir.records import reading_records
from assent._client.datadir.set_aside import set_aside
from assent._client.deliveries.subscriptions import (
    Subscription,
    has_subscribed,
    restore_subscriptions,
    subscribe,
)
from assent._client.deliveries.webhook_text import is_writable, with_webhooks
from assent._client.settings.service_config import (
    ServiceConfig,
    WebhookConfig,
    read_service_config,
    read_service_text,
    service_file,
)
from assent.events import Event, Level, Progress
from cluster.errors import ClusterError, StateError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private, write_private
from cluster.io.storage.store import Store
from cluster.process.party import Party
from cluster.protocol.keys.sealed import NONCE_BYTES, seal_with_key, unseal_with_key
from cluster.protocol.keys.seed import ConnectionKeys
from cluster.protocol.messages.codec import decode
from cluster.protocol.records.client.payments import WebhooksRecord
from cluster.protocol.records.log import NO_WALLET

__all__ = [
    "WebhooksRestored",
    "mark_settings_stale",
    "removed_webhooks",
    "reseal_webhooks",
    "settle_webhooks",
]

_CONTEXT = b"assent/webhooks"


class WebhooksRestored(Event, frozen=True):
    """The log's webhooks have replaced those of service.yaml. `trouble` says why the file is unchanged, if it is."""

    level: ClassVar[Level] = Level.WARNING
    hosts: tuple[str, ...]
    trouble: str

    def describe(self) -> str:
        """Return where events go from now on."""
        where = f"events go to {', '.join(self.hosts)}" if self.hosts else "there is no webhook"
        if self.trouble:
            return f"by the client's records {where}, but service.yaml cannot be updated: {self.trouble}"
        return f"by the client's records {where}; service.yaml now says so, and any earlier one is beside it"


class _Webhook(Struct, frozen=True, array_like=True):
    config: WebhookConfig
    subscription: Subscription


def mark_settings_stale(datadir: DataDir) -> None:
    """Store that the webhooks which service.yaml has now say nothing about the log. Hold the client's lock."""
    hashes = None
    with suppress(ClusterError):  # an invalid file must not prevent a takeover
        hashes = _hashes(read_service_config(datadir).webhooks)
    write_private(_marker(datadir), json.encode(hashes))


def settle_webhooks(
    progress: Progress, party: Party, keys: ConnectionKeys, *, even_none: bool = False
) -> ServiceConfig:
    """Make service.yaml and the log agree on the webhooks, and return the settings. This keeps the client's lock.

    With `even_none`, a client that has never had a webhook records that too.
    """
    datadir = party.datadir
    history = _history(party, keys)
    config = read_service_config(datadir)
    is_bare = not (exists(service_file(datadir)) or has_subscribed(datadir.path))
    is_written = True
    if history and (is_bare or exists(_marker(datadir))):
        if is_bare:
            mark_settings_stale(datadir)
        webhooks = _merged(datadir, history, config.webhooks)
        restore_subscriptions(datadir.path, [it.subscription for it in history[-1] or ()])
        if set(webhooks) != set(config.webhooks):
            is_written = _write_settings(progress, datadir, webhooks)
            config = replace(config, webhooks=webhooks)
    subscriptions = subscribe(datadir.path, config, _now_ms())
    current = tuple(map(_Webhook, config.webhooks, subscriptions))
    if (current or history or even_none) and history[-1:] != [current]:
        party.append_records(_sealed(current, keys))
    if is_written:
        _marker(datadir).unlink(missing_ok=True)
    return config


def reseal_webhooks(party: Party, old: ConnectionKeys, new: ConnectionKeys) -> None:
    """Seal the recorded webhooks under both the present and the next keys of a client. Never do so after a theft."""
    history = _history(party, old)
    if history and (webhooks := history[-1]) is not None:
        party.append_records(_sealed(webhooks, old, new))


def removed_webhooks(old: Store, new: Store, common: int, keys: ConnectionKeys) -> list[tuple[str, int]]:
    """Return the host and the time for each webhook of `new` that `old` removed or edited after `common` records."""
    if all(record.kind != "webhooks" for record in old.read(common)):
        return []
    (at_ms, last), *earlier = _newest_first(old, keys)
    removed = {webhook for _, webhooks in earlier for webhook in webhooks} - last
    present = {webhook for _, webhooks in _newest_first(new, keys)[:1] for webhook in webhooks}
    return sorted((webhook.url.host, at_ms) for webhook in removed & present)


def _newest_first(log: Store, keys: ConnectionKeys) -> list[tuple[int, set[WebhookConfig]]]:
    records = [decode(it.body, WebhooksRecord) for it in log.backwards("webhooks", NO_WALLET)]
    return [(record.at_ms, {it.config for it in _unsealed(record, keys) or ()}) for record in records]


def _history(party: Party, keys: ConnectionKeys) -> list[tuple[_Webhook, ...] | None]:
    """Return what each record has, oldest first, or None for one that these keys did not seal."""
    with reading_records(party):
        records = [decode(it.body, WebhooksRecord) for it in party.standing if it.kind == "webhooks"]
    return [_unsealed(record, keys) for record in records]


def _merged(
    datadir: DataDir, history: Sequence[Sequence[_Webhook] | None], in_file: Sequence[WebhookConfig]
) -> tuple[WebhookConfig, ...]:
    """Return the log's webhooks, with the changes that the owner has made to the file since it was marked."""
    stale = present = _hashes(in_file)
    with suppress(DecodeError):  # if the file was invalid then, no change is known
        stale = json.decode(read_private(_marker(datadir)), type=dict[str, str])
    removed = stale.keys() - present.keys()
    recorded = (it.config for it in history[-1] or () if is_writable(it.config))
    kept = {webhook.url: webhook for webhook in recorded if _hash(webhook.url) not in removed}
    # An old file may also have been copied here after the takeover.
    known = {*stale.values(), *(_hash(it.config) for webhooks in history for it in webhooks or ())}
    edited = {webhook.url: webhook for webhook in in_file if _hash(webhook) not in known}
    return tuple((kept | edited).values())


def _write_settings(progress: Progress, datadir: DataDir, webhooks: Sequence[WebhookConfig]) -> bool:
    """Return False if the file cannot be changed, as when it is mounted read-only."""
    file = service_file(datadir)
    trouble = ""
    try:
        if old := read_service_text(datadir):
            set_aside(datadir, file.name, old.encode())
        write_private(file.resolve(), with_webhooks(old, str(file), webhooks).encode())
    except ClusterError as error:
        trouble = str(error)
    progress(WebhooksRestored(tuple(webhook.url.host for webhook in webhooks), trouble))
    return not trouble


def _sealed(webhooks: Sequence[_Webhook], *readers: ConnectionKeys) -> WebhooksRecord:
    plain = msgpack.encode(webhooks)
    copies = (
        seal_with_key(_key(keys), plain, context=_CONTEXT, nonce=os.urandom(NONCE_BYTES)) for keys in readers
    )
    return WebhooksRecord(_now_ms(), tuple(copies))


def _unsealed(record: WebhooksRecord, keys: ConnectionKeys) -> tuple[_Webhook, ...] | None:
    for sealed in record.sealed:
        with suppress(StateError, DecodeError):
            plain = unseal_with_key(_key(keys), sealed, context=_CONTEXT)
            return msgpack.decode(plain, type=tuple[_Webhook, ...])
    return None


def _key(keys: ConnectionKeys) -> bytes:
    return hmac.digest(keys.transport().secret, b"assent/webhooks/sealing", "sha256")


def _hashes(webhooks: Sequence[WebhookConfig]) -> dict[str, str]:
    return {_hash(webhook.url): _hash(webhook) for webhook in webhooks}


def _hash(value: object) -> str:
    return sha256(msgpack.encode(value)).hexdigest()


def _marker(datadir: DataDir) -> Path:
    return datadir.path / "webhooks.stale"


def _now_ms() -> int:
    return time.time_ns() // 1_000_000
