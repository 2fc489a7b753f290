"""The two amounts of the set-up `tiers`: read from the user, and kept until the policies hold them."""

from __future__ import annotations

from pathlib import Path

from msgspec import DecodeError, json

from assent._device.policies.noted import noted_profile
from assent._device.policies.policies import active_texts
from assent._device.policies.profile_files import profile_of
from cluster.errors import ClusterError, StateError, UsageError
from cluster.features.pairing.protocol.tiers import Tiers, tiers_in
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private, write_private
from cluster.protocol.inputs.amounts import amount_sats
from cluster.protocol.roster.roster import NAME
from policy.profile.wording import sats
from taproot.scripts import script_to_address

__all__ = ["check_signer", "load_tiers", "parse_larger", "parse_small", "present_choices", "store_tiers"]

_LEAST_SATS, _MOST_SATS = 10_000, 10**14


def parse_small(text: str, where: str = "--small-up-to", larger_sats: int = _MOST_SATS) -> int:
    """Return the most that a small payment sends. Raise UsageError if `text` is not an amount below `larger_sats`."""
    return _within(text, where, _LEAST_SATS, larger_sats - 1)


def parse_larger(text: str, where: str = "--offline-above", small_sats: int = _LEAST_SATS) -> int:
    """Return the most that is sent without the signer. Raise UsageError if `text` is no amount above `small_sats`."""
    return _within(text, where, small_sats + 1, _MOST_SATS)


def check_signer(name: str) -> None:
    """Raise UsageError unless a policy can have `name` as a role, where YAML must read it as text."""
    if (
        not NAME.fullmatch(name)
        or not name[0].isalpha()
        or name in {"true", "false", "yes", "no", "on", "off", "null"}
    ):
        raise UsageError(
            "a policy cannot name the air-gapped signer so; give --offline a name such as `safe`",
            code="invalid-name",
        )


def present_choices(datadir: DataDir | None) -> tuple[Tiers, str]:
    """Return the tiers and a rescue address of this node's policy or else its note, and the defaults for the rest."""
    try:
        profile = None if datadir is None else profile_of(active_texts(datadir, ""))
    except ClusterError:  # a recovered node may have no policy, and a client has none
        profile = None if datadir is None else noted_profile(datadir)
    if profile is None:
        return Tiers(), ""
    addresses = (script_to_address(script, profile.network) for script in sorted(profile.rescue_scripts))
    return tiers_in(profile) or Tiers(), next(filter(None, addresses), "")


def store_tiers(coordinator: DataDir, tiers: Tiers | None) -> None:
    """Store the tiers for the pairing server and for a resumed command. None deletes them."""
    if tiers is None:
        _file(coordinator).unlink(missing_ok=True)
    else:
        write_private(_file(coordinator), json.encode(tiers))


def load_tiers(coordinator: DataDir) -> Tiers | None:
    """Return the stored tiers, if there are any."""
    file = _file(coordinator)
    try:
        return json.decode(read_private(file), type=Tiers) if exists(file) else None
    except DecodeError:
        raise StateError(
            f"{file} is malformed; delete it, and start again", code="malformed-progress"
        ) from None


def _within(text: str, where: str, least_sats: int, most_sats: int) -> int:
    amount = amount_sats(text, where)
    if not least_sats <= amount <= most_sats:
        bound = f"at least {sats(least_sats)}" if amount < least_sats else f"at most {sats(most_sats)}"
        raise UsageError(
            f"{where}: {sats(amount)} does not give three rising tiers; give {bound}", code="invalid-amount"
        )
    return amount


def _file(coordinator: DataDir) -> Path:
    return coordinator.path / "tiers.json"
