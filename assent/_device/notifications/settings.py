"""Where a device sends notifications: its desktop, and the entries of its notify.yaml and its client's service.yaml.

Only the owner writes these files. No destination ever comes from another machine's message.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from enum import StrEnum
from pathlib import Path

from assent._client.deliveries.subscriptions import destination_id
from assent._client.members.known import node_beside
from assent._client.settings.service_config import (
    NotifyConfig,
    notify_entries,
    parse_with_secrets,
    read_secret_text,
    read_service_config,
    service_file,
)
from assent._client.settings.yaml_edit import with_item, with_value, without_item
from assent._device.notifications.desktop import has_desktop
from assent._device.notifications.presence import notify_file
from cluster.errors import ClusterError, ConfigError, UsageError
from cluster.io.presence import exists
from cluster.io.settings.strict_yaml import SettingsError
from cluster.io.state_store.config import quoted, wrong_at
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.process.settings.config import read_role
from policy.profile.tree import Fields, Node, need_flag

__all__ = [
    "DESKTOP",
    "Destination",
    "Destinations",
    "NotifyingDevice",
    "Source",
    "add_destination",
    "destinations_of",
    "remove_destination",
]

DESKTOP = "desktop"
_HEAD = "# Where this device sends notifications (`assent pages approve#be-notified`). Changes apply within seconds.\n"


class Source(StrEnum):
    """What makes something a destination."""

    DESKTOP = "desktop"
    OWN = "notify.yaml"
    SERVICE = "service.yaml"


@dataclass(frozen=True, slots=True)
class NotifyingDevice:
    """A device's node and client. It has at least one, and `home` is the one that has the notifier's files."""

    home: DataDir
    node: DataDir | None
    client: DataDir | None

    @classmethod
    def of(cls, datadir: DataDir) -> NotifyingDevice:
        """Find the device of a node, client or viewer. Raise ConfigError for any other member."""
        role = read_role(datadir)
        if role not in {"node", "client", "viewer"}:
            raise ConfigError(
                f"{datadir.path}: only a device with a node or a client sends notifications",
                code="wrong-role",
            )
        if (node := datadir if role == "node" else node_beside(datadir)) is None:
            return cls(datadir, None, datadir)
        client = node.beside("client")
        return cls(node, node, client if exists(client.config_file) else None)


@dataclass(frozen=True, slots=True)
class Destination:
    """One place that gets messages.

    Attributes:
        number: its position in its file, from 1.
        datadir: the directory whose config.yaml names the proxy.
        added_ms: when its file was last written. Nothing older is news to a new destination.
    """

    source: Source
    number: int
    entry: NotifyConfig
    datadir: DataDir = field(compare=False)
    added_ms: int = field(compare=False)

    @property
    def id(self) -> str:
        """The key of its stored progress."""
        return DESKTOP if self.source is Source.DESKTOP else destination_id(self.entry)

    @property
    def name(self) -> str:
        """Its kind, and its host or program. That is no secret, unlike a topic or an argument."""
        if self.source is Source.DESKTOP:
            return "this computer's desktop"
        return (
            f"ntfy at {self.entry.ntfy.host}" if self.entry.ntfy else f"the command {self.entry.command[0]}"
        )

    @property
    def has_amounts(self) -> bool:
        """True if its texts may have amounts and addresses. A locked screen shows a desktop's."""
        return self.source is not Source.DESKTOP and self.entry.amounts


@dataclass(frozen=True, slots=True)
class Destinations:
    """The destinations of a device, and why any of its files cannot be read."""

    usable: tuple[Destination, ...]
    faults: tuple[ClusterError, ...]


@dataclass(frozen=True, slots=True)
class _Settings:
    entries: tuple[NotifyConfig, ...] = ()
    desktop: bool = True


def destinations_of(device: NotifyingDevice, *, sees_desktop: bool | None = None) -> Destinations:
    """Read a device's destinations. A fault in one file leaves those of the other, and the desktop.

    `sees_desktop` answers for another process. By default this one's session decides.
    """
    own, found, faults = _Settings(), list[Destination](), list[ClusterError]()
    if device.client is not None:
        try:
            entries = read_service_config(device.client).notify
            found += _listed(Source.SERVICE, entries, device.client, service_file(device.client))
        except ClusterError as error:
            faults.append(error)
    try:
        own = _read(device.home)
    except ClusterError as error:
        faults.append(error)
    listed = _listed(Source.OWN, own.entries, device.home, notify_file(device.home))
    taken = {destination.id for destination in listed}
    found = [*listed, *(destination for destination in found if destination.id not in taken)]
    if own.desktop and device.node is not None and (has_desktop() if sees_desktop is None else sees_desktop):
        found.append(_desktop(device.home))
    return Destinations(tuple(found), tuple(faults))


def add_destination(
    device: NotifyingDevice, words: Sequence[str], token: str, test: Callable[[Destination], None]
) -> Destination:
    """Store `desktop`, a topic's URL, or a program with its arguments, unless `test` raises for it."""
    home = device.home
    text = _text(home)
    if tuple(words) == (DESKTOP,):
        if device.node is None or not has_desktop():
            raise UsageError(
                "desktop notifications need a node and a graphical session, and on Linux the program notify-send "
                "(package libnotify-bin or libnotify); give an ntfy topic's URL instead",
                code="invalid-setting",
            )
        destination, text = _desktop(home), with_value(text, [DESKTOP], "true")
    else:
        text = with_item(text, "notify", _entry_lines(words, token))
        try:
            entries = _parse(text, home).entries
        except SettingsError as wrong:
            text = wrong.text.replace("; edit that one", "").replace(
                "shop.example/hooks", "ntfy.example/our-wallet"
            )
            raise UsageError(f"this destination cannot be added: {text}", code="invalid-setting") from None
        destination = Destination(Source.OWN, len(entries), entries[-1], home, _now_ms())
    test(destination)
    write_private(notify_file(home).resolve(), text.encode())
    return destination


def remove_destination(device: NotifyingDevice, which: str) -> None:
    """Remove the entry of notify.yaml that has this number, or turn off `desktop`."""
    home = device.home
    text = _text(home)
    if which == DESKTOP:
        text = with_value(text, [DESKTOP], "false")
    elif which in map(str, range(1, len(_parse(text, home).entries) + 1)):
        text = without_item(text, "notify", int(which) - 1)
    else:
        raise UsageError(
            "there is no such destination; give `desktop`, or a number that `assent notify list` shows",
            code="invalid-setting",
        )
    _parse(text, home)
    write_private(notify_file(home).resolve(), text.encode())


def _entry_lines(words: Sequence[str], token: str) -> list[str]:
    scalars = [f'"{quoted(word)}"' for word in words]
    login = [f'token: "{quoted(token)}"'] if token else []
    if words[0].startswith("/"):
        return [f"command: [{', '.join(scalars)}]", *login]
    if len(words) > 1 or "://" not in words[0]:
        raise UsageError(
            "give the URL of an ntfy topic, like https://ntfy.example/our-wallet, a program's full path, or `desktop`",
            code="invalid-setting",
        )
    return [f"ntfy: {scalars[0]}", *login]


def _text(home: DataDir) -> str:
    text = read_secret_text(notify_file(home)).replace("\r\n", "\n")
    _parse(text, home)
    return text or _HEAD


def _read(home: DataDir) -> _Settings:
    return _parse(read_secret_text(notify_file(home)), home)


def _parse(text: str, home: DataDir) -> _Settings:
    return parse_with_secrets(text, str(notify_file(home)), _settings) or _Settings()


def _settings(tree: Node) -> _Settings:
    fields = Fields(tree, ("notify", DESKTOP))
    entries = notify_entries(fields)
    if any(entry.only.events for entry in entries):
        raise wrong_at(
            fields, "notify", "only the wallet service sends `events`; move that entry to service.yaml"
        )
    return _Settings(entries, need_flag(fields.get(DESKTOP), default=True))


def _listed(
    source: Source, entries: Sequence[NotifyConfig], datadir: DataDir, file: Path
) -> list[Destination]:
    return [
        Destination(source, number, entry, datadir, _written_ms(file))
        for number, entry in enumerate(entries, 1)
    ]


def _desktop(home: DataDir) -> Destination:
    return Destination(Source.DESKTOP, 0, NotifyConfig(), home, _now_ms())


def _written_ms(file: Path) -> int:
    with suppress(OSError):
        return min(file.stat().st_mtime_ns // 1_000_000, _now_ms())
    return _now_ms()


def _now_ms() -> int:
    return time.time_ns() // 1_000_000
