"""Gives a restored device the settings that its node had sealed, and shows them, since they may be outdated."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from assent.events import Event, Level
from cluster.admin.dates import local_date
from cluster.errors import ClusterError, ConfigError, one_line
from cluster.io.walletdb.backend_config import backend_text
from cluster.process.config import Config, parse_config
from cluster.process.kept_configs import with_kept
from cluster.process.state_mirror import where_of
from cluster.protocol.roster.roster import Roster
from cluster.signer.node.kept_settings import Settings
from policy.profile.units import DURATION

__all__ = ["SettingsRestored", "configs_in", "restored_config", "settings_restored"]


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
            "Later changes are lost. Before you start the node, correct config.yaml; before you set a policy, "
            "repeat any later `assent member suspend NAME`."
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
        tuple(sorted(roster.name_of(key) for key in suspended if roster.role_of(key))),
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
    if config.socks:
        yield f"uses the proxy {config.socks}"
    if config.oracle:
        yield "is an oracle"
    if config.oracles:
        yield f"asks the oracles {', '.join(config.oracles)}"
