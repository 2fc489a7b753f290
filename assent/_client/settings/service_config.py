"""Parses `service.yaml`, the optional settings of the wallet service, which is beside the client's config.yaml.

The file holds secrets, also inside URLs, so no error repeats one of its values.
"""

from __future__ import annotations

import base64
import re
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from assent._client.parsing.values import duration_s
from assent._client.settings.service_fields import address_of, check_distinct, entries_of, number_of
from cluster.errors import ClusterError, UsageError
from cluster.io.presence import exists, is_symlink
from cluster.io.settings.reading import read_settings_text
from cluster.io.settings.strict_yaml import SettingsError, parse_settings
from cluster.io.state_store.config import file_at, is_loopback, text_at, wrong_at
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import check_private_file
from policy.profile.tree import (
    Fields,
    Node,
    ProfileError,
    Scalar,
    nearest,
    need_flag,
    need_items,
    need_text,
)

if TYPE_CHECKING:
    from assent._client.settings.loop_out_config import LoopOutConfig
    from assent._client.settings.public_config import PublicConfig

__all__ = [
    "has_public_routes",
    "SECRET_PREFIX",
    "EventFilter",
    "HttpConfig",
    "NotifyConfig",
    "ServiceConfig",
    "Url",
    "WebhookConfig",
    "notify_entries",
    "parse_service_config",
    "parse_with_secrets",
    "read_secret_text",
    "read_service_config",
    "read_service_text",
    "service_file",
]


SECRET_PREFIX = "whsec_"  # noqa: S105 -- not a secret

_KEYS = ("http", "public", "batch_every", "batch_size", "webhooks", "notify", "loop_out")
_HTTP_KEYS = ("listen", "certificate", "key", "requests_per_second")
_WEBHOOK_KEYS = ("url", "secret", "events", "wallets", "allow_plain_http")
_NOTIFY_KEYS = ("command", "ntfy", "token", "amounts", "events", "wallets", "often_off", "allow_plain_http")

_MAX_BATCH_SIZE = 2_000
_MAX_BATCH_EVERY_S = 12 * 3600
"""A queued payment expires after 24 hours, and approvers need some of that time."""
_MAX_REQUESTS_PER_SECOND = 100_000
_MIN_SECRET_BYTES = 24

_URL = "write a URL like https://shop.example/hooks, without a user name, spaces or #"
_SECRET = (
    f"write {SECRET_PREFIX} and at least {_MIN_SECRET_BYTES} random bytes in base64; "
    "`assent service configure --webhook URL` generates a secret"
)
_COMMAND = "write a program's full path and its arguments, like [/usr/local/bin/page, treasury]"


@dataclass(frozen=True, slots=True)
class HttpConfig:
    """Where the HTTP API listens. `host` is an IP address, and is loopback unless there is a certificate."""

    host: str = "127.0.0.1"
    port: int = 8733
    certificate: Path | None = None
    key: Path | None = None
    requests_per_second: int = 500


@dataclass(frozen=True, slots=True)
class Url:
    """A parsed HTTP URL. `target`, which is the path and the query, may hold a secret."""

    is_tls: bool
    host: str
    port: int
    target: str = field(repr=False)


@dataclass(frozen=True, slots=True)
class EventFilter:
    """The event types and the wallet names that an entry is limited to. Empty means that none were given."""

    events: tuple[str, ...] = ()
    wallets: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class WebhookConfig:
    """An endpoint that receives events. `secret` is the decoded HMAC key."""

    url: Url
    secret: bytes = field(repr=False)
    only: EventFilter = EventFilter()


@dataclass(frozen=True, slots=True)
class NotifyConfig:
    """A way to notify people: either a command or an ntfy topic."""

    command: tuple[str, ...] = field(default=(), repr=False)
    ntfy: Url | None = None
    token: str = field(default="", repr=False)
    only: EventFilter = EventFilter()
    often_off: tuple[str, ...] = ("spare",)

    @property
    def amounts(self) -> bool:
        """True if the texts may have amounts and addresses. A push service, and whoever knows its topic, reads all."""
        return self.ntfy is None


@dataclass(frozen=True, slots=True)
class ServiceConfig:
    """The settings in service.yaml."""

    http: HttpConfig | None = None
    webhooks: tuple[WebhookConfig, ...] = ()
    notify: tuple[NotifyConfig, ...] = ()
    batch_every_s: int = 60
    batch_size: int = 100
    public: PublicConfig | None = None
    loop_out: LoopOutConfig | None = None


def service_file(datadir: DataDir) -> Path:
    """Return the path of service.yaml in a client's data directory. The file need not exist."""
    return datadir.config_file.with_name("service.yaml")


def has_public_routes(datadir: DataDir) -> bool:
    """Return True if service.yaml is valid, and has a paywall or a Lightning address."""
    try:
        public = read_service_config(datadir).public
    except ClusterError:
        return False
    return public is not None and bool(public.paywall or public.addresses)


def read_service_config(datadir: DataDir) -> ServiceConfig:
    """Read service.yaml, or return the defaults if there is none.

    Raises:
        ConfigError: the file is invalid.
        StateError: other users can access it.
    """
    return parse_service_config(read_service_text(datadir), str(service_file(datadir)))


def read_service_text(datadir: DataDir) -> str:
    """Return the text of service.yaml without a byte order mark, or "" if there is no such file."""
    return read_secret_text(service_file(datadir))


def read_secret_text(path: Path) -> str:
    """Return a private settings file's text without a byte order mark, or "" if there is no such file."""
    if not exists(path) and not is_symlink(path):
        return ""
    check_private_file(path)
    return read_settings_text(path).removeprefix("\ufeff")


def parse_service_config(text: str, file: str) -> ServiceConfig:
    """Parse the text of a service.yaml. Raise SettingsError with the line number if it is invalid."""
    return parse_with_secrets(text, file, _service) or ServiceConfig()


def parse_with_secrets[Settings](text: str, file: str, parse: Callable[[Node], Settings]) -> Settings | None:
    """Parse a settings file, or return None if it has only comments. No SettingsError repeats one of its values."""
    if all(line.strip()[:1] in ("", "#") for line in text.splitlines()):
        return None
    try:
        return parse(parse_settings(text, file))
    except (ProfileError, SettingsError) as wrong:
        raise SettingsError(file, wrong.line, _safe_path(wrong.path), _safe_text(wrong)) from None


def _safe_path(path: str) -> str:
    """Cut a key path at the first key that is not a short word: a forgotten space makes a key of a secret."""
    words = re.match(r"(?:[a-z_]{1,20}(?:\[\d+\])*(?:\.|$))*", path)
    assert words is not None
    return words[0].rstrip(".")


def _safe_text(wrong: ProfileError | SettingsError) -> str:
    """Remove the value from those errors of the YAML reader that repeat it."""
    quoted = wrong.quoted if isinstance(wrong, SettingsError) else ""
    return wrong.text.replace(quoted, "(hidden)", 1) if quoted else wrong.text


def _service(tree: Node) -> ServiceConfig:
    fields, defaults = Fields(tree, _KEYS), ServiceConfig()
    webhooks = entries_of(fields.get("webhooks"), _webhook, "write a list of entries with `url` and `secret`")
    # What has been delivered is stored by destination.
    check_distinct(fields, "webhooks", [webhook.url for webhook in webhooks])
    http, public = _http(fields.get("http")), _public(fields.get("public"))
    if http and public and http.port == public.port:
        raise wrong_at(fields, "public", "has the port of the private HTTP API; choose another `listen`")
    return ServiceConfig(
        http=http,
        public=public,
        loop_out=_loop_out(fields.get("loop_out")),
        webhooks=webhooks,
        notify=notify_entries(fields),
        batch_every_s=_batch_every(fields.get("batch_every")) or defaults.batch_every_s,
        batch_size=number_of(fields.get("batch_size"), _MAX_BATCH_SIZE) or defaults.batch_size,
    )


def _batch_every(node: Node | None) -> int | None:
    hint = "write a time from 1s to 12h with its unit, like 60s or 10min"
    if node is None:
        return None
    try:
        seconds = duration_s(need_text(node, hint), "batch_every")
    except UsageError:
        seconds = 0
    if not 1 <= seconds <= _MAX_BATCH_EVERY_S:
        raise ProfileError(node.line, node.path, hint)
    return seconds


def _http(node: Node | None) -> HttpConfig | None:
    defaults = HttpConfig()
    if node is None:
        return None
    if isinstance(node, Scalar):
        if isinstance(node.value, bool):
            return defaults if node.value else None
        return _with_tls_if_exposed(node, HttpConfig(*address_of(node)))
    fields = Fields(node, _HTTP_KEYS)
    listen, rate = (
        fields.get("listen"),
        number_of(fields.get("requests_per_second"), _MAX_REQUESTS_PER_SECOND),
    )
    host, port = (defaults.host, defaults.port) if listen is None else address_of(listen)
    certificate, key = file_at(fields, "certificate"), file_at(fields, "key")
    if (certificate is None) != (key is None):
        raise ProfileError(node.line, node.path, "set both `certificate` and `key`, or neither")
    http = HttpConfig(host, port, certificate, key, rate or defaults.requests_per_second)
    return _with_tls_if_exposed(listen or node, http)


def _public(node: Node | None) -> PublicConfig | None:
    if node is None:
        return None
    from assent._client.settings.public_config import parse_public

    return parse_public(node)


def _loop_out(node: Node | None) -> LoopOutConfig | None:
    if node is None:
        return None
    from assent._client.settings.loop_out_config import parse_loop_out

    return parse_loop_out(node)


def _with_tls_if_exposed(node: Node, http: HttpConfig) -> HttpConfig:
    if http.certificate is None and not is_loopback(http.host):
        raise ProfileError(
            node.line,
            node.path,
            "is not a loopback address, so tokens would cross the network unencrypted; "
            "set `certificate` and `key` under `http`, or listen on 127.0.0.1",
        )
    return http


def _webhook(node: Node) -> WebhookConfig:
    fields = Fields(node, _WEBHOOK_KEYS)
    return WebhookConfig(_url(fields, "url"), _secret(fields.need("secret", _SECRET)), _filter(fields))


def _secret(node: Node) -> bytes:
    text = need_text(node, _SECRET)
    encoded = text.removeprefix(SECRET_PREFIX).rstrip("=")
    try:
        secret = base64.b64decode(encoded + "=" * (-len(encoded) % 4), validate=True)
    except ValueError:
        secret = b""
    if not text.startswith(SECRET_PREFIX) or len(secret) < _MIN_SECRET_BYTES:
        raise ProfileError(node.line, node.path, _SECRET)
    return secret


def _url(fields: Fields, key: str) -> Url:
    text = need_text(fields.need(key, _URL), _URL)
    try:
        parts = urlsplit(text)
        host, port = parts.hostname or "", parts.port
        host.encode("idna")  # raises for a name that no resolver accepts
    except ValueError:
        raise wrong_at(fields, key, _URL) from None
    is_well_formed = re.fullmatch(r"[!\"$-~]+", text) and re.fullmatch(r"[a-z0-9._:-]+", host)
    if not is_well_formed or parts.scheme not in ("http", "https") or "@" in parts.netloc or port == 0:
        raise wrong_at(fields, key, _URL)
    is_tls, allows_plain = parts.scheme == "https", need_flag(fields.get("allow_plain_http"))
    if not (is_tls or allows_plain or is_loopback(host) or host.endswith(".onion")):
        raise wrong_at(
            fields,
            key,
            "would send payments across the network unencrypted; "
            "use https://, or add `allow_plain_http: true` to this entry",
        )
    target = (parts.path or "/") + (f"?{parts.query}" if parts.query else "")
    return Url(is_tls, host, port or (443 if is_tls else 80), target)


def _filter(fields: Fields) -> EventFilter:
    events, wallets = fields.get("events"), fields.get("wallets")
    hint = "write a list of wallet names, like [main]"
    return EventFilter(
        events=() if events is None else _event_types(events),
        wallets=() if wallets is None else tuple(need_text(item, hint) for item in need_items(wallets, hint)),
    )


def _event_types(node: Node) -> tuple[str, ...]:
    # Imported late, because `assent run` reads this file too, and otherwise needs no payment code.
    from assent._client.payment_state.events.event_log import EventType

    hint = "write a list of event types, like [payment.confirmed, deposit.*]"
    types: list[str] = []
    for item in need_items(node, hint):
        name = need_text(item, hint)
        matching = [known.value for known in EventType if name in (known, f"{known.partition('.')[0]}.*")]
        if not matching:
            raise ProfileError(
                item.line, item.path, f"unknown event type{nearest(name, map(str, EventType))}"
            )
        types += matching
    return tuple(dict.fromkeys(types))


def notify_entries(fields: Fields) -> tuple[NotifyConfig, ...]:
    """Parse the list under the key `notify`."""
    entries = entries_of(fields.get("notify"), _notify, "write a list of entries with `command` or `ntfy`")
    check_distinct(fields, "notify", [entry.ntfy or entry.command for entry in entries])
    return entries


def _notify(node: Node) -> NotifyConfig:
    fields = Fields(node, _NOTIFY_KEYS)
    command = fields.get("command")
    if (command is None) == (fields.get("ntfy") is None):
        raise ProfileError(node.line, node.path, "set either `command` or `ntfy`")
    if command is None:
        return NotifyConfig((), _topic(fields), _token(fields), _filter(fields), _often_off(fields))
    for key in ("token", "amounts", "allow_plain_http"):
        if fields.get(key) is not None:
            raise wrong_at(fields, key, "is for `ntfy` only; remove it")
    words = tuple(need_text(item, f"{_COMMAND}; quote numbers") for item in need_items(command, _COMMAND))
    if not words[0].startswith("/"):
        raise ProfileError(command.line, command.path, _COMMAND)
    return NotifyConfig(command=words, only=_filter(fields), often_off=_often_off(fields))


def _often_off(fields: Fields) -> tuple[str, ...]:
    if (names := fields.get("often_off")) is None:
        return NotifyConfig().often_off
    hint = "write a list of node names, like [spare, laptop]"
    return tuple(need_text(item, hint) for item in need_items(names, hint))


def _topic(fields: Fields) -> Url:
    url = _url(fields, "ntfy")
    if not re.search(r"/[-_A-Za-z0-9]{1,64}$", url.target.partition("?")[0]):
        raise wrong_at(fields, "ntfy", "write the URL of a topic, like https://ntfy.example/our-wallet")
    return url


def _token(fields: Fields) -> str:
    hint = "write an ntfy access token, which starts with tk_"
    token = text_at(fields, "token", hint)
    if not re.fullmatch(r"[!-~]*", token):
        raise wrong_at(fields, "token", hint)
    return token
