"""`assent policy`: put a profile in force at a node, show it, and say what another would change."""

from __future__ import annotations

from pathlib import Path

import click

from assent._device.profile_files import as_request, profile_of, profiles_of, read_profile_files, wall_ms
from assent.cli.asking import proven, runs
from assent.cli.call import Call, common, passphrase_options
from assent.cli.policy.allow import policy_allow
from assent.cli.policy.changes import CHANGES
from assent.cli.policy.explain import (
    OWNER_TOOLS,
    base_option,
    policies_of,
    policy_for,
    show_budgets,
    texts_in_force,
)
from assent.cli.policy.lint import TOOLS
from assent.cli.policy.new import policy_new
from assent.cli.policy.shown import difference
from cluster.admin.pending import (
    Difference,
    PolicySet,
)
from cluster.errors import StateError, Waiting
from cluster.judge.profiles import Profiles, Texts, Weighing
from cluster.messages.codec import decode
from cluster.process.party import Party, opened, policies_in_force
from cluster.records.journal import WalletRecord, read
from cluster.records.log import NO_WALLET
from cluster.storage.datadir import DataDir
from cluster.wallets.charter import Charter
from policy.comparing.diff import compare

__all__ = ["policy"]


@click.group(commands=[*TOOLS, *OWNER_TOOLS, *CHANGES, policy_allow, policy_new])
def policy() -> None:
    """Set, show, compare and change the policy in force at a node."""


_wallet = click.option(
    "--wallet", default="", help="For this wallet only (default: for all without their own)."
)


@policy.command("set", short_help="Propose a profile; what tightens holds at once.")
@common
@passphrase_options
@base_option
@_wallet
@click.argument("file", type=click.Path(path_type=Path))
def policy_set(call: Call, *, file: Path, base: Path | None, wallet: str) -> None:
    """Propose the profile in FILE: what only tightens is in force at once, a looser one waits.

    A looser profile takes force when everybody whom the profile in force names has agreed and its cooldown is over.
    The file itself is not read again.
    """
    datadir = call.locate()
    texts = read_profile_files(file, base, datadir.network)
    if not runs(datadir):
        _set_at_rest(call, datadir, texts, wallet)
        return
    reply = proven(call, datadir, as_request("set-policy", texts, wallet), PolicySet)
    for line in difference(reply.direction, reply.changes):
        call.output.talk(line)
    if reply.change is None:
        digest, version = reply.digest, reply.version
        call.output.give(
            {
                "digest": digest,
                "in_force": True,
                "version": version,
                "direction": reply.direction,
            },
            f"in force: version {version}, {digest}",
        )
        return
    change = reply.change
    call.output.give({"in_force": False, "change": change}, change.id)
    missing = "; ".join(change.missing or ())
    raise Waiting(f"it is looser, so it waits as change {change.id[:16]}; still missing: {missing}")


def _set_at_rest(call: Call, datadir: DataDir, texts: Texts, wallet: str) -> None:
    """At a node that does not run: only what tightens, as a cooldown needs a clock and others must hear of it."""
    with opened(datadir, "node") as party:
        party.keys(call.unlock(datadir))
        wallet_id = _wallet_on_record(party, wallet)
        profiles = _profiles_at_rest(call, party, wallet_id)
        is_unreadable = not profiles.kept and profiles.next_version(wallet_id) > 1
        if wallet and not is_unreadable:
            raise StateError("--wallet needs a node that runs: start it, and give the command again")
        weighing = profiles.weigh(texts, wallet_id)
        for line in _lines(weighing):
            call.output.talk(line)
        if weighing.loosens:
            raise StateError(
                "this profile is looser, and the node does not run: start it, and give the command again, "
                "so that its cooldown begins and the others hear of it"
            )
        kept = profiles.adopt(texts, wallet_id, at_ms=wall_ms(), policy_ms=wall_ms())
        party.append_records(kept, wallet_id=wallet_id)
    call.output.give(
        {
            "digest": kept.digest.hex(),
            "in_force": True,
            "version": kept.version,
            "direction": "first" if weighing.first else weighing.diff.direction.value,
        },
        f"in force: version {kept.version}, {kept.digest.hex()}",
    )


def _wallet_on_record(party: Party, name: str) -> bytes:
    """The id of the wallet of this name; 32 zero bytes where no name is given."""
    if not name:
        return NO_WALLET
    for record in party.standing:
        entry = read(record)
        if isinstance(entry, WalletRecord) and decode(entry.charter, Charter).name == name:
            return record.wallet_id
    raise StateError(f"no wallet {name} exists here")


def _profiles_at_rest(call: Call, party: Party, wallet_id: bytes = NO_WALLET) -> Profiles:
    """What is on record under one id; a profile that no longer loads stops every start, so it may be replaced."""
    profiles = profiles_of(party.datadir.network)
    kept = policies_in_force(party).get(wallet_id)
    if kept is None:
        return profiles
    profiles.apply(kept, wallet_id)
    try:
        profiles.settle()
    except ValueError as error:
        call.output.talk(f"nothing can be compared: {error}")
        profiles = profiles_of(party.datadir.network)
        profiles.supersede(kept)
    return profiles


@policy.command("show", short_help="The profile in force, or its budgets.")
@common
@_wallet
@click.option("--budgets", is_flag=True, help="Show what is used and left of each limit over time instead.")
def policy_show(call: Call, *, wallet: str, budgets: bool) -> None:
    """Show the profile in force, as it was written."""
    datadir = call.locate()
    if budgets:
        show_budgets(call, datadir, wallet)
        return
    if runs(datadir):
        found = policies_of(datadir)
    else:
        from cluster.admin.policies import kept_facts

        with opened(datadir, "node") as party:
            found = [
                kept_facts(kept, None if wallet_id == NO_WALLET else wallet_id.hex()[:16])
                for wallet_id, kept in policies_in_force(party).items()
            ]
    if not found:
        raise StateError("no policy is in force here, so everything is refused: `assent policy set FILE`")
    shown = (policy_for(wallet, found) or found)[0]
    call.output.talk(f"policy {shown.digest}, version {shown.version}")
    call.output.give(shown, shown.text.rstrip("\n"))


@policy.command("diff", short_help="What one profile changes against another.")
@common
@click.option(
    "--base",
    type=click.Path(path_type=Path),
    help="What the newer file extends (default: NAME.yaml beside it).",
)
@_wallet
@click.argument("old", metavar="[OLD]", type=click.Path(path_type=Path))
@click.argument("new", type=click.Path(path_type=Path), required=False)
def policy_diff(call: Call, *, old: Path, new: Path | None, base: Path | None, wallet: str) -> None:
    """Say what a profile changes: NEW against OLD, or the one file against the profile in force here."""
    if new is not None:
        before = profile_of(read_profile_files(old, None, None), str(old))
        after = profile_of(read_profile_files(new, base, None), str(new))
        weighing = Weighing(compare(before, after), after.digest, before.digest)
    else:
        datadir = call.locate()
        texts = read_profile_files(old, base, datadir.network)
        weighing = _profiles_of_node(call, datadir, wallet).weigh(texts, NO_WALLET)
    facts = {
        "direction": "first" if weighing.first else weighing.diff.direction.value,
        "digest": weighing.digest.hex(),
        "base_digest": weighing.base_digest.hex(),
        "changes": Difference.all_of(weighing.diff),
    }
    call.output.give(facts, "\n".join(_lines(weighing)))


def _profiles_of_node(call: Call, datadir: DataDir, wallet: str) -> Profiles:
    """What is in force for a wallet at a node, as if it were for all."""
    if not runs(datadir):
        with opened(datadir, "node") as party:
            return _profiles_at_rest(call, party)
    profiles = profiles_of(datadir.network)
    for texts in texts_in_force(datadir, wallet):
        profiles.adopt(texts, NO_WALLET, at_ms=0, policy_ms=0)
    return profiles


# Small things.


def _lines(weighing: Weighing) -> list[str]:
    if weighing.first:
        return ["nothing was in force: the first profile"]
    return difference(weighing.diff.direction.value, Difference.all_of(weighing.diff))
