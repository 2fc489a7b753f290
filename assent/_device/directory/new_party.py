"""Create a node, coordinator, client or approver with a new seed, for a cluster that is set up by hand."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path

from msgspec import Struct

from assent._device.directory.anchors import anchored, new_anchor, report_anchor
from assent._device.directory.datadir import make_datadir, make_part, unused_datadir
from assent._device.events import PartyCreated, SealingSeed
from assent._device.policies.profile_files import first_policy, read_profile_files
from assent._device.policies.wallet_ids import require_wallet_ids
from assent.events import Progress
from cluster.errors import UsageError
from cluster.process.party import public_file
from cluster.process.settings.config import Config
from cluster.protocol.keys.sealed import KdfCost
from cluster.protocol.keys.seed import Seed
from cluster.protocol.records.log import Record
from cluster.protocol.records.table import note
from cluster.protocol.roster.roster import MAX_ROLES, NAME

__all__ = ["NewParty", "PartyOptions", "create_party"]


class PartyOptions(Struct, frozen=True, kw_only=True):
    """The settings of a new party. Each field is the option of `assent init` with the same name."""

    role: str
    name: str
    network: str
    listen: str = ""
    bind: str = ""
    quorum_roles: tuple[str, ...] = ()
    person_roles: tuple[str, ...] = ()
    person: str = ""
    policy: Path | None = None
    anchor: str = ""


class NewParty(Struct, frozen=True):
    """The node, coordinator, client or approver that `assent init` created.

    `public_part` is the path of its public key file, which is needed to build the roster.
    """

    role: str
    name: str
    network: str
    datadir: str
    public_part: str
    anchor: str
    identity: str


def create_party(
    root: Path | None,
    options: PartyOptions,
    cost: KdfCost,
    *,
    new_passphrase: Callable[[], bytes],
    show_seed: Callable[[Seed], None],
    progress: Progress,
) -> NewParty:
    """Create a node, coordinator, client or approver with a new seed, as `assent init` does.

    Args:
        root: where to put the data directory, or None for the default location.
        new_passphrase: asks for the passphrase. It is called only if all options are valid.
        show_seed: shows the seed phrase once the directory is complete. The seed is wiped afterwards.
    """
    role, name, network = options.role, options.name, options.network
    _check_options(options)
    datadir = unused_datadir(root, network)
    config = Config(role, name, network, bind=options.bind, anchor=new_anchor(options.anchor, role, datadir))
    records = _policy_records(options.policy, network, progress)
    passphrase = new_passphrase()
    progress(SealingSeed())
    seed = Seed(os.urandom(32))
    roles = options.quorum_roles or options.person_roles
    part = make_part(config, seed, options.listen, roles, options.person)
    with anchored(config, seed):
        make_datadir(datadir, config, seed, part, passphrase, cost, records=records)
    show_seed(seed)
    seed.wipe()
    progress(PartyCreated(role, name, network, str(datadir.path)))
    if role == "node":
        report_anchor(config, datadir, progress)
    public_part = str(public_file(datadir))
    return NewParty(role, name, network, str(datadir.path), public_part, config.anchor, part.identity.hex())


def _policy_records(file: Path | None, network: str, progress: Progress) -> list[Record]:
    if file is None:
        return []
    texts = read_profile_files(file, None, network, progress)
    require_wallet_ids(texts)
    return [note(first_policy(texts, network))]


def _check_options(options: PartyOptions) -> None:
    person = [options.person] if options.person else []
    for name in (options.name, *options.quorum_roles, *options.person_roles, *person):
        if not NAME.fullmatch(name):
            raise UsageError(
                f"invalid name {name!r}: use at most 31 characters from a-z, 0-9 and -, and do not start with -",
                code="invalid-name",
            )
    _check_roles(options)
    if options.role == "coordinator":
        _check_endpoints(options.listen, options.bind)
    if len(options.quorum_roles) > 1:
        raise UsageError("a node has only one quorum role; use --quorum-role once", code="invalid-roles")
    if len(set(options.person_roles)) != len(options.person_roles) or len(options.person_roles) > MAX_ROLES:
        raise UsageError(
            f"--person-role takes at most {MAX_ROLES} roles, each only once", code="invalid-roles"
        )


def _check_roles(options: PartyOptions) -> None:
    """Raise UsageError for an option that belongs to another role."""
    for flag, value, role, hint in (
        ("--listen", options.listen, "coordinator", ""),
        ("--bind", options.bind, "coordinator", ""),
        ("--policy", options.policy, "node", ""),
        ("--quorum-role", options.quorum_roles, "node", "; an approver's roles are set with --person-role"),
        ("--person-role", options.person_roles, "person", ""),
        ("--person", options.person, "client", "; it names the approver whose device the client is"),
    ):
        if value and options.role != role:
            raise UsageError(f"{flag} is only for --role {role}{hint}", code="conflicting-options")


def _check_endpoints(listen: str, bind: str) -> None:
    from cluster.io.transport import check_endpoint

    if not listen:
        raise UsageError(
            "a coordinator needs --listen tcp://HOST:PORT, the address that nodes and clients connect to",
            code="missing-option",
        )
    check_endpoint(listen)
    if bind:
        check_endpoint(bind, listen=True)
