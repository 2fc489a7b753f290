"""Changes and summarises service.yaml, the settings of the wallet service."""

from __future__ import annotations

import base64
import os
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from msgspec import Struct

from assent._client.settings.loop_out_config import LoopOutConfig
from assent._client.settings.public_config import PublicConfig
from assent._client.settings.service_config import (
    SECRET_PREFIX,
    HttpConfig,
    NotifyConfig,
    parse_service_config,
    read_service_config,
    read_service_text,
    service_file,
)
from assent._client.settings.yaml_edit import (
    is_mapping_at,
    with_inner_item,
    with_inner_value,
    with_item,
    with_value,
)
from chain.connector import join_address
from cluster.errors import ClusterError, ConfigError, UsageError
from cluster.io.presence import exists
from cluster.io.settings.strict_yaml import SettingsError
from cluster.io.state_store.config import quoted
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.process.control_socket import process_at
from cluster.process.settings.config import read_config

__all__ = [
    "PUBLIC_STOPPED",
    "RESTART_ADVICE",
    "START_ADVICE",
    "Receiver",
    "ServiceSettings",
    "configure_service",
    "is_public_stopped",
    "needs_restart",
    "settings_fault",
]

PUBLIC_STOPPED = (
    "the wallet service is not running, so paid pages, Lightning addresses and apps get no answer"
)
START_ADVICE = "start it with `assent service run --background`, or by its systemd or launchd unit"
RESTART_ADVICE = (
    "restart it: run `assent stop` and then `assent run` (or `assent service run`), "
    "or restart its systemd or launchd unit if it has one"
)

_HEAD = "# Settings of the wallet service (`assent pages config`). It reads them when it starts.\n"
_PAID = "/paid"
"""The path for which the shipped Caddyfile asks for a pass."""

_SECRET_BYTES = 32
_LOCK_WAIT_S = 60


class Receiver(Struct, frozen=True):
    """An entry under `webhooks` or `notify`, without its secrets.

    Attributes:
        number: its position in the list, from 1. The service's log uses the same number.
        kind: `webhook`, `ntfy` or `command`.
        where: the host, or the program.
        events: the event types that the entry names, if any. `wallets` is likewise.
    """

    number: int
    kind: str
    where: str
    events: tuple[str, ...]
    wallets: tuple[str, ...]


class ServiceSettings(Struct, frozen=True):
    """What service.yaml says.

    Attributes:
        http: the base URL of the HTTP API, or None if it is off.
        restart_needed: the service is running, and the file has changed since it started.
        secret: the secret of the webhook that this call has added, or None.
    """

    file: str
    exists: bool
    http: str | None
    batch_every_s: int
    batch_size: int
    webhooks: tuple[Receiver, ...]
    notify: tuple[Receiver, ...]
    restart_needed: bool
    secret: str | None
    public: PublicConfig | None = None
    loop_out: LoopOutConfig | None = None


def configure_service(
    datadir: DataDir,
    *,
    http: str | None = None,
    webhook: str | None = None,
    batch_every: str | None = None,
    public: str | None = None,
    price: str | None = None,
    address: str | None = None,
) -> ServiceSettings:
    """Make the given changes to a client's service.yaml, all or none, and return its settings.

    Args:
        datadir: the client's data directory.
        http: the address or port for the HTTP API. "" turns it on, and keeps any address that it has.
        webhook: the URL of an endpoint to add, with a new secret.
        batch_every: a duration with its unit.
        public: the URL at which a reverse proxy serves the public listener.
        price: what a pass for the pages under /paid costs.
        address: the part before the @ of a Lightning address to add.

    Raises:
        ConfigError: the file is invalid, or the directory is not a client's.
        UsageError: a new value is invalid, or the webhook is there already.
    """
    if not read_config(datadir).is_client_or_viewer:
        raise ConfigError(
            f"{datadir.path}: this device has no client; configure the wallet service on the device that pays",
            code="wrong-role",
        )
    edits: dict[str, Callable[[str], str]] = {}
    secret = None
    if http is not None:
        edits["http"] = partial(_with_http, address=http)
    if public is not None:
        edits["public"] = partial(_with_public, url=_scalar(public))
    if price is not None:
        edits["price"] = partial(_with_price, price=_scalar(price))
    if address is not None:
        edits["address"] = partial(_with_address, name=address)
    if batch_every is not None:
        edits["batch_every"] = partial(with_value, keys=["batch_every"], value=_scalar(batch_every))
    if webhook is not None:
        secret = SECRET_PREFIX + base64.b64encode(os.urandom(_SECRET_BYTES)).decode()
        entries = [f"url: {_scalar(webhook)}", f"secret: {secret}"]
        edits["webhook"] = partial(with_item, key="webhooks", entries=entries)
    if edits:
        with datadir.lock(_LOCK_WAIT_S):
            _edit_file(datadir, edits)
    return _settings(datadir, secret)


def settings_fault(client: DataDir) -> str:
    """Return why a client's service.yaml cannot be used, or "" if it can or does not exist."""
    try:
        read_service_config(client)
    except ClusterError as error:
        return str(error)
    return ""


def is_public_stopped(client: DataDir) -> bool:
    """Return True if service.yaml asks for the public listener, and the wallet service is not running."""
    is_wanted = not settings_fault(client) and read_service_config(client).public is not None
    return is_wanted and not process_at(client.control_socket)


def needs_restart(client: DataDir) -> bool:
    """Return True if the wallet service is running, and service.yaml has been written since it started."""
    with suppress(OSError):
        is_newer = service_file(client).stat().st_mtime_ns > client.control_socket.stat().st_mtime_ns
        return is_newer and bool(process_at(client.control_socket))
    return False


def _edit_file(datadir: DataDir, edits: dict[str, Callable[[str], str]]) -> None:
    file, old = service_file(datadir), read_service_text(datadir)
    parse_service_config(old, str(file))
    text = old.replace("\r\n", "\n") or _HEAD
    for name, edit in edits.items():
        text = edit(text)
        try:
            parse_service_config(text, str(file))
        except SettingsError as wrong:
            raise UsageError(f"{name}: {wrong.text} ({file} is unchanged)", code="invalid-setting") from None
    new = text.replace("\n", "\r\n") if "\r\n" in old else text
    if new != old:
        write_private(file.resolve(), new.encode())


def _with_http(text: str, address: str) -> str:
    if address:
        return with_value(
            text, ["http", "listen"] if is_mapping_at(text, "http") else ["http"], _scalar(address)
        )
    return text if parse_service_config(text, "").http else with_value(text, ["http"], "true")


def _with_public(text: str, url: str) -> str:
    if is_mapping_at(text, "public"):
        return with_value(text, ["public", "url"], url)
    return with_value(text, ["public"], f"{{url: {url}}}")


def _with_price(text: str, price: str) -> str:
    paths = [known.path for known in _public(text, "--price").paywall]
    if _PAID in paths:
        return with_inner_value(text, "public", "paywall", paths.index(_PAID), "price", price)
    return with_inner_item(text, "public", "paywall", [f"path: {_PAID}", f"price: {price}"])


def _with_address(text: str, name: str) -> str:
    if any(known.name == name for known in _public(text, "--address").addresses):
        return text
    return with_inner_item(text, "public", "addresses", [f"name: {_scalar(name)}"])


def _public(text: str, option: str) -> PublicConfig:
    if (public := parse_service_config(text, "").public) is None:
        raise UsageError(f"{option} needs your site's URL; add --public URL", code="missing-option")
    return public


def _scalar(text: str) -> str:
    return f'"{quoted(text)}"'


def _settings(datadir: DataDir, secret: str | None) -> ServiceSettings:
    config, file = read_service_config(datadir), service_file(datadir)
    return ServiceSettings(
        file=str(file),
        exists=exists(file),
        http=None if config.http is None else _base_url(config.http),
        batch_every_s=config.batch_every_s,
        batch_size=config.batch_size,
        webhooks=tuple(
            Receiver(number, "webhook", webhook.url.host, webhook.only.events, webhook.only.wallets)
            for number, webhook in enumerate(config.webhooks, 1)
        ),
        notify=tuple(_notified(number, entry) for number, entry in enumerate(config.notify, 1)),
        restart_needed=needs_restart(datadir),
        secret=secret,
        public=config.public,
        loop_out=config.loop_out,
    )


def _base_url(http: HttpConfig) -> str:
    return f"{'http' if http.certificate is None else 'https'}://{join_address(http.host, http.port)}"


def _notified(number: int, entry: NotifyConfig) -> Receiver:
    kind, where = ("command", entry.command[0]) if entry.ntfy is None else ("ntfy", entry.ntfy.host)
    return Receiver(number, kind, where, entry.only.events, entry.only.wallets)
