"""`assent policy changes`, `consent` and `cancel`: what waits to loosen a policy, as a node's owner sees it.

At a person's data directory the same commands do what `assent.cli.policy.person_changes` says.
"""

from __future__ import annotations

import click

from assent.cli.asking import ask, proven
from assent.cli.call import Call, common, passphrase_options
from assent.cli.policy.shown import change_shown, confirm
from cluster.admin.pending import (
    AnswerTaken,
    ChangeShown,
    Matter,
)
from cluster.errors import UsageError
from cluster.process.config import read_config
from cluster.storage.datadir import DataDir

__all__ = ["CHANGES"]


@click.command("changes", short_help="Looser profiles that wait, here and elsewhere.")
@common
@passphrase_options
def policy_changes(call: Call) -> None:
    """Show the looser profiles that wait here, and those that other nodes have announced."""
    datadir = call.locate()
    if _is_person(datadir):
        from assent.cli.policy.person_changes import show_changes

        show_changes(call)
        return
    found = ask(datadir, {"do": "changes"}, dict[str, list[ChangeShown]])["changes"]
    shown = "\n\n".join(change_shown(change) for change in found) or "no change of a policy is known here"
    call.output.give({"changes": found}, shown)


@click.command("consent", short_help="Agree to a change.")
@common
@passphrase_options
@click.option("--yes", is_flag=True, help="Do not ask (for scripts).")
@click.argument("change_id", metavar="CHANGE-ID")
def policy_consent(call: Call, *, change_id: str, yes: bool) -> None:
    """Agree, as the owner of this node or as a person of the roster, to another node's looser policy."""
    datadir = call.locate()
    if _is_person(datadir):
        from assent.cli.policy.person_changes import answer_change

        answer_change(call, change_id, yes=True, sure=yes)
        return
    change = _find(datadir, change_id)
    call.output.talk(change_shown(change))
    confirm(call, sure=yes)
    about = proven(call, datadir, {"do": "answer", "id": change.id, "yes": True}, AnswerTaken).about
    call.output.give({"id": about.id, "state": about.state}, f"agreed: {about.id}")


@click.command("cancel", short_help="Cancel a change.")
@common
@passphrase_options
@click.argument("change_id", metavar="CHANGE-ID")
def policy_cancel(call: Call, *, change_id: str) -> None:
    """Cancel a change: one's own, or a node's whose policy gives this node or person a say. At once, and for good."""
    datadir = call.locate()
    if _is_person(datadir):
        from assent.cli.policy.person_changes import answer_change

        answer_change(call, change_id, yes=False, sure=True)
        return
    change = _find(datadir, change_id)
    about = ask(datadir, {"do": "answer", "id": change.id, "yes": False}, AnswerTaken).about
    call.output.give({"id": about.id, "state": about.state}, f"cancelled: {about.id}")


CHANGES: tuple[click.Command, ...] = (policy_changes, policy_consent, policy_cancel)
"""The commands of `assent policy` that are about pending changes."""


# At a node.
def _find(datadir: DataDir, prefix: str) -> ChangeShown:
    found = ask(datadir, {"do": "find", "prefix": prefix.lower()}, dict[str, list[Matter]])["found"]
    changes = [one for one in found if isinstance(one, ChangeShown)]
    if len(prefix) < 8 or len(changes) != 1:
        raise UsageError(
            "CHANGE-ID: give at least 8 hex digits of one; `assent policy changes` shows the ids"
        )
    return changes[0]


def _is_person(datadir: DataDir) -> bool:
    return datadir.config_file.exists() and read_config(datadir).role == "person"
