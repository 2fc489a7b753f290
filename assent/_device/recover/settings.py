"""Gives a restored device the settings that its node had sealed, and shows them, since they may be outdated."""

from __future__ import annotations

import os
from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from assent.events import Event, Level, Progress
from cluster.admin.dates import local_date
from cluster.errors import ClusterError, ConfigError, one_line
from cluster.io.transport.own_address import is_elsewhere, is_own
from cluster.io.walletdb.backend_config import backend_text
from cluster.process.settings.config import Config, parse_config
from cluster.process.settings.gateway_config import GatewayConfig, host_of, write_gateway
from cluster.process.settings.kept_configs import with_kept
from cluster.process.state_mirror import where_of
from cluster.protocol.messages.changes.device_notes import Device, DeviceNote
from cluster.protocol.roster.roster import Roster
from cluster.signer.node.recovery.kept_settings import Settings
from policy.profile.units import DURATION

__all__ = [
    "AppAddressElsewhere",
    "AsksAsPhone",
    "GatewayLeftOut",
    "SettingsRestored",
    "asking_as_before",
    "configs_in",
    "restored_config",
    "settings_restored",
    "usable_here",
]


class AsksAsPhone(Event, frozen=True):
    """A node is restored on a computer. It was a phone, or else no note says what it was."""

    level = Level.WARNING
    was_phone: bool

    def describe(self) -> str:
        """Return how the node goes on asking its owner."""
        if self.was_phone:
            return (
                "This node was a phone, which asks before every payment. It goes on asking here "
                "(`always_ask: true` in config.yaml)."
            )
        return (
            "If this node was a phone, add `always_ask: true` to config.yaml: a phone asks before every payment, and "
            "a computer does not."
        )


class GatewayLeftOut(Event, frozen=True):
    """A listener for phones was not restored, because this machine lacks its TLS `files` or its address.

    `lines` configure the whole gateway. `is_partial` is True if its other listener was restored.
    """

    level = Level.WARNING
    files: tuple[str, ...]
    lines: tuple[str, ...]
    is_partial: bool = False

    def describe(self) -> str:
        """Return how to get the gateway back."""
        who = "Some phones" if self.is_partial else "Phones"
        head = (
            f"{who} CANNOT CONNECT yet, because this machine lacks {one_line(' and '.join(self.files))}. Put "
            "that back, and write this into the coordinator's config.yaml:"
        )
        return "\n".join((head, *(f"  {line}" for line in self.lines)))


class AppAddressElsewhere(Event, frozen=True):
    """The Android app connects to `address`, which is on a local network and is not this machine's."""

    level = Level.WARNING
    address: str

    def describe(self) -> str:
        """Return how phones can find this machine."""
        return (
            f"The Android app connects to {self.address}, which is not this machine's address. Give this machine "
            "that address, or run `assent phone setup` and scan the code of `assent phone link` in the app."
        )


class SettingsRestored(Event, frozen=True):
    """A node was restored with these suspensions and settings. `changed_ms` is None if its source had no settings.

    `payers` is None if every node may pay. It matters only if the coordinator was restored too.
    """

    level = Level.WARNING
    changed_ms: int | None
    suspended: tuple[str, ...]
    lines: tuple[str, ...]
    has_coordinator: bool
    payers: tuple[str, ...] | None

    def describe(self) -> str:
        """Return what was restored, and what to do if it is outdated."""
        rows = [*self.lines]
        rows += [
            f"{name} is SUSPENDED at this node; `assent member resume {name}` ends that after a delay"
            for name in self.suspended
        ]
        rows += [] if self.suspended else ["nobody is suspended at this node"]
        if self.has_coordinator:
            who = (
                "EVERY node"
                if self.payers is None
                else f"only {', '.join(self.payers)}"
                if self.payers
                else "no node"
            )
            rows.append(
                f"{who} may pay through this device (`door.payers` in the coordinator's config.yaml), "
                "unless `assent client allow` shows less"
            )
        head = "No settings of this node were found, so it has the defaults:"
        if self.changed_ms is not None:
            changed = local_date(self.changed_ms, with_zone=True)
            head = f"Restored this device's settings as they were on {changed}:"
        last = (
            "Later changes are lost. Correct config.yaml before you start the node. Later suspensions come back "
            "from a coordinator; check that in `assent status` before you approve anything."
        )
        return "\n".join((head, *(f"  - {one_line(row)}" for row in rows), last))


def configs_in(settings: Settings | None) -> dict[str, Config]:
    """Return the kept settings by role. Raise ClusterError if this release cannot read them."""
    try:
        return {role: parse_config(text, role) for role, text in (settings.configs if settings else ())}
    except ClusterError as error:
        raise ConfigError(
            f"this node's kept settings are from a newer release ({error}); upgrade Assent",
            code="invalid-backup",
        ) from None


def usable_here(kept: dict[str, Config], progress: Progress) -> dict[str, Config]:
    """Return the kept settings without those listeners of the gateway that would stop the coordinator here."""
    door = kept["coordinator"].door if "coordinator" in kept else None
    if door is None:
        return kept
    missing = tuple(
        str(file) for file in (door.certificate, door.key) if file and not os.access(file, os.R_OK)
    )
    usable = GatewayConfig(payers=door.payers, app=door.app, has_page_listener=False) if missing else door
    if door.app is not None and not is_own(host_of(door.app.listen)):
        missing += (f"the address {host_of(door.app.listen)}",)
        usable = replace(usable, app=None)
    if missing:
        progress(GatewayLeftOut(missing, tuple(write_gateway(door)), is_partial=bool(usable.listeners)))
    if usable.app is not None and is_elsewhere(host_of(usable.app.address)):
        progress(AppAddressElsewhere(usable.app.address))
    payers_only = None if door.payers is None else GatewayConfig(payers=door.payers)
    return {
        **kept,
        "coordinator": replace(kept["coordinator"], door=usable if usable.listeners else payers_only),
    }


def asking_as_before(config: Config, own: DeviceNote | None, progress: Progress) -> Config:
    """Return a restored node's configuration, with `always_ask` if its note says that it asked for everything."""
    if own is None or own.device is Device.PHONE:
        progress(AsksAsPhone(own is not None))
    return replace(config, always_ask=True) if own and own.device in {Device.PHONE, Device.ASKING} else config


def restored_config(config: Config, kept: Mapping[str, Config]) -> Config:
    """Return a new directory's configuration with what was kept for its role."""
    return with_kept(config, kept[config.role]) if config.role in kept else config


def settings_restored(
    settings: Settings | None, suspended: Collection[bytes], roster: Roster, companions: Collection[str]
) -> SettingsRestored:
    """Return the event that shows the settings of the node, and of the companions that were restored with it."""
    kept = {role: config for role, config in configs_in(settings).items() if role in {"node", *companions}}
    door = kept["coordinator"].door if "coordinator" in kept else None
    return SettingsRestored(
        None if settings is None else settings.changed_ms,
        tuple(sorted(map(roster.name_of, roster.acting(suspended)))),
        tuple(f"the {role} {line}" for role, config in kept.items() for line in _lines(config)),
        "coordinator" in companions,
        None if door is None else door.payers,
    )


def _lines(config: Config) -> Iterator[str]:
    if config.keep_channel_history_ms:
        yield f"deletes channel history after {DURATION.show(config.keep_channel_history_ms)}"
    if config.state_store is not None:
        yield f"keeps its log in {where_of(config.state_store)}"
    if config.chain:
        yield f"gets the chain from {', '.join(map(backend_text, config.chain))}"
    if config.door is not None and config.door.has_page_listener:
        yield f"lets phones connect at {config.door.where}"
    if config.door is not None and config.door.app is not None:
        yield f"lets the Android app connect at {config.door.app.address}"
    if config.always_ask:
        yield "asks its owner before every payment"
    if config.socks:
        yield f"uses the proxy {config.socks}"
    if config.oracle:
        yield "is an oracle"
    if config.oracles:
        yield f"asks the oracles {', '.join(config.oracles)}"
