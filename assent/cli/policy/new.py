"""`assent policy new`: write a built-in policy with the user's network and addresses."""

from __future__ import annotations

from pathlib import Path

import click

from assent._device.policies.builtin import fill_in
from assent._device.policies.tiers import check_signer, parse_larger, parse_small, present_choices
from assent._device.shipped import shipped
from assent.cli.common.call import NETWORKS, Call, common
from assent.events import Level
from cluster.errors import UsageError
from cluster.features.pairing.protocol.set_ups import PARTNERS
from cluster.features.pairing.protocol.tiers import TIERS, Tiers, with_tiers
from cluster.io.presence import paths_in
from cluster.io.settings.files import SettingsError, profile_of_text
from cluster.io.storage.files import write_private
from policy.profile.wording import shown

__all__ = ["policy_new"]


@click.command("new", short_help="Write a built-in policy with your own addresses.")
@common
@click.argument("name")
@click.option(
    "--friend",
    "friends",
    multiple=True,
    help="Address of a trusted payee, which the policy lets the node pay without asking you (repeatable).",
)
@click.option(
    "--rescue",
    default="",
    help="Address in another wallet of yours, to which `assent rescue` may sweep the funds in an emergency.",
)
@click.option(
    "--list",
    "lists",
    multiple=True,
    metavar="NAME=ADDRESS",
    help=(
        "Add ADDRESS to the payee list called NAME in the policy (repeatable). Use this for lists that "
        "--friend and --rescue do not fill."
    ),
)
@click.option(
    "--small-up-to",
    default="",
    metavar="AMOUNT",
    help="For tiers: the most that a computer signs without asking (default: as now, or 200000sat).",
)
@click.option(
    "--offline-above",
    default="",
    metavar="AMOUNT",
    help="For tiers: above this the air-gapped signer must sign (default: as now, or 0.1btc).",
)
@click.option(
    "--offline",
    default="",
    metavar="NAME",
    help="For tiers: the air-gapped signer (default: as now, or offline).",
)
@click.option(
    "--out",
    type=click.Path(path_type=Path),
    help="File to write (default: NAME.yaml in the current directory).",
)
def policy_new(
    call: Call,
    *,
    name: str,
    friends: tuple[str, ...],
    rescue: str,
    lists: tuple[str, ...],
    out: Path | None,
    **tiers: str,
) -> None:
    """Create a policy file from a built-in policy, filled in with your own addresses.

    NAME is the built-in policy, such as home, phone or offline; `assent pages` lists them all. Review the file,
    then activate it with `assent policy set`. For tiers, this node's rescue address is kept unless you give another.
    """
    known = {path.stem: path for path in paths_in(shipped("configs"), "*.yaml")}
    if name not in known:
        raise UsageError(
            f"there is no built-in policy {shown(name, 40)}; choose one of {', '.join(sorted(known))}",
            code="unknown-builtin-policy",
        )
    datadir = None if call.network else call.locate_if_any()
    network = call.network or (NETWORKS[0] if datadir is None else datadir.network)
    other_lists: dict[str, list[str]] = {}
    for option in lists:
        list_name, _, address = option.partition("=")
        other_lists.setdefault(list_name, []).append(address)
    present, present_rescue = present_choices(datadir if name == TIERS else None)
    template = _with_amounts(name, known[name].read_text(encoding="utf-8"), present, **tiers)
    text = fill_in(
        name,
        template,
        network,
        friends=friends,
        rescue=rescue or present_rescue,
        other_lists=other_lists,
        progress=call.output.report,
    )
    target = out or Path(f"{name}.yaml")
    try:
        profile_of_text(text, str(target))
    except SettingsError as error:
        raise UsageError(
            f"{error}; give your own {network} addresses with --friend, --rescue or --list NAME=ADDRESS",
            code="invalid-policy",
        ) from None
    write_private(target, text.encode(), replace=False)
    if PARTNERS in text:
        call.output.talk(
            f"ann and bob in {target} are examples: before you set this policy, change them everywhere to the roles "
            "of the partners' nodes, which `assent roster show` lists",
            Level.WARNING,
        )
    call.output.give({"file": str(target), "network": network}, str(target))


def _with_amounts(
    name: str, template: str, usual: Tiers, *, small_up_to: str, offline_above: str, offline: str
) -> str:
    if not (small_up_to or offline_above or offline) and usual == Tiers():
        return template
    if name != TIERS:
        raise UsageError(f"--small-up-to, --offline-above and --offline are only for the policy {TIERS}")
    check_signer(offline or usual.signer)
    larger_sats = parse_larger(offline_above) if offline_above else usual.larger_sats
    small_sats = parse_small(small_up_to or f"{usual.small_sats}sat", larger_sats=larger_sats)
    return with_tiers({TIERS: template}, Tiers(small_sats, larger_sats, offline or usual.signer))[TIERS]
