"""`assent policy allow`: a payee more, here and in every change that only adds the same one elsewhere."""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import dataclass, replace

import click

from assent._client.values import duration_s
from assent._device.profile_files import as_request
from assent.cli.asking import Sign, ask, owner_of, proven, runs
from assent.cli.call import Call, common, passphrase_options
from assent.cli.policy.explain import policies_of, policy_for
from assent.cli.policy.shown import difference
from cluster.admin.pending import (
    AnswerTaken,
    ChangeShown,
    PolicySet,
)
from cluster.admin.replies import ChangeTexts
from cluster.errors import Refused, StateError, UsageError, Waiting, one_line
from cluster.judge.profiles import Texts
from cluster.settings.files import READERS, profile_of_texts
from cluster.settings.payees import has_payee, payee_lists, with_payee
from cluster.storage.datadir import DataDir
from policy.comparing.diff import Direction, compare
from taproot import Network, address_in

__all__ = ["policy_allow"]

LOOK_S = 2.0
"""How often to look what the others have said."""

LATE_S = 6.0
"""So long after the last consent another node's change may still come that wants this owner's."""

FIRST_ADDRESSES = 100
"""So many addresses of a payee's descriptor are allowed."""


@dataclass(frozen=True, slots=True)
class _Payee:
    """Whom to allow: as typed and as a profile has it, the list that takes it ("": the only one), a name for people."""

    typed: str
    text: str
    list_name: str
    note: str
    scripts: frozenset[bytes]

    def added_to(self, texts: Texts) -> dict[str, Texts]:
        """What these texts become with the payee in one list more, by that list, where it loosens anything."""
        old, found = profile_of_texts(texts.text, texts.base), dict[str, Texts]()
        for is_base, text in enumerate((texts.text, texts.base)):
            for name in payee_lists(text) if text else ():
                if self.list_name not in {"", name}:
                    continue
                new = with_payee(text, name, self.text, self.note)
                changed = Texts(texts.text, new) if is_base else Texts(new, texts.base)
                way = compare(old, profile_of_texts(changed.text, changed.base)).direction
                if way in {Direction.LOOSER, Direction.BOTH}:
                    found[name] = changed
        return found

    def is_in(self, texts: Texts) -> bool:
        """Whether these texts have all of its places in a list already."""
        return self.scripts <= profile_of_texts(texts.text, texts.base).listed_scripts

    def is_all_of(self, change: ChangeTexts) -> bool:
        """Whether a change of another node adds this payee to the list of the same name, and does nothing else."""
        added = self.added_to(Texts(change.old_text, change.old_base)).values()
        return any(profile_of_texts(one.text, one.base).digest.hex() == change.digest for one in added)


@click.command("allow", short_help="Allow a payee: one command at each node.")
@common
@passphrase_options
@click.option("--name", "note", default="", help="Who that is; a comment in the profile.")
@click.option(
    "--list", "list_name", default="", help="The list to add it to (only needed if there are several)."
)
@click.option("--wallet", default="", help="For this wallet only (default: for all without their own).")
@click.option("--timeout", default="10m", show_default=True, help="How long to wait for the other owners.")
@click.option("--yes", is_flag=True, help="Do not ask (for scripts).")
@click.argument("payee", metavar="ADDRESS")
def policy_allow(
    call: Call, *, payee: str, note: str, list_name: str, wallet: str, timeout: str, yes: bool
) -> None:
    """Add ADDRESS, node:KEY (Lightning), or the descriptor of a payee's wallet, to the payees of the profile in force.

    Give it at each node that is to pay. While it runs, it agrees to the others' changes that do the same and no more.
    """
    datadir, timeout_s = call.locate(), duration_s(timeout, "--timeout")
    if not runs(datadir):
        raise StateError("the node does not run: start it, so that the others hear of the change")
    who = _payee(payee, datadir.network, list_name, one_line(note)[:60])
    who, new = _new_profile(call, datadir, who, wallet)
    call.output.talk(f"{who.note or 'the payee'}: {who.text}")
    call.output.talk("Compare it with them over another way than the one by which it came.")
    if not yes and call.passphrase.asks and not click.confirm("Allow it?", err=True):
        raise Refused("not allowed; nothing was changed")
    sign = owner_of(call, datadir)
    if new is not None:
        reply = proven(call, datadir, as_request("set-policy", new, wallet), PolicySet, sign)
        for line in difference(reply.direction, reply.changes):
            call.output.talk(line)
    agreed = _agree(call, datadir, sign, who, wallet, timeout_s)
    _give(call, datadir, who, wallet, agreed)


def _payee(typed: str, network: str, list_name: str, note: str) -> _Payee:
    """What was typed, checked; UsageError for what is neither an address of this network nor a descriptor."""
    try:
        if "(" in typed:
            scripts = READERS.descriptor(typed, 0, FIRST_ADDRESSES - 1, Network(network))
            text = f'{{descriptor: "{typed}", first: 0, last: {FIRST_ADDRESSES - 1}}}'
        else:
            scripts, text = (READERS.address(typed, Network(network)),), address_in(typed)
    except ValueError as wrong:
        raise UsageError(f"{typed[:100]}: no address of {network}, and no descriptor ({wrong})") from None
    return _Payee(typed, text, list_name, note, frozenset(scripts))


def _new_profile(call: Call, datadir: DataDir, who: _Payee, wallet: str) -> tuple[_Payee, Texts | None]:
    """The payee with their list, and the profile with them, from the one that waits to be in force, or is.

    None stands where they are in it already.
    """
    found = policy_for(wallet, policies_of(datadir))
    if not found:
        raise StateError("no policy is in force here, so everything is refused: `assent policy set FILE`")
    texts, waiting = Texts(found[0].text, found[0].base or ""), _own_changes(_changes(datadir), wallet)
    if waiting:
        waits = ask(datadir, {"do": "change-texts", "id": waiting[0].id}, ChangeTexts)
        texts = Texts(waits.text, waits.base)
    lists = {name: text for text in (texts.text, texts.base) if text for name in payee_lists(text)}
    if not lists:
        raise UsageError(
            "the policy here has no list of payees, so there is nothing to add to: give this at the other nodes, or "
            "put a policy with a list in force (`assent policy set FILE`)"
        )
    if who.list_name not in {"", *lists}:
        raise UsageError(f"--list: no list {who.list_name} is here ({', '.join(lists)})")
    is_in, options = who.is_in(texts), who.added_to(texts)
    names = [name for name, text in lists.items() if has_payee(text, name, who.text)] if is_in else [*options]
    if len(names) != 1 and not who.list_name:
        raise UsageError(f"--list: name the list of those whom this node pays ({', '.join(names) or 'none'})")
    who = replace(who, list_name=who.list_name or names[0])
    if is_in:
        return who, None
    if who.list_name not in options:
        raise UsageError(f"--list: to add somebody to {who.list_name} lets this node pay nobody more")
    if waiting:
        call.output.talk(
            "another change waits here: one with both takes its place, and waits from the beginning"
        )
    return who, options[who.list_name]


def _changes(datadir: DataDir) -> list[ChangeShown]:
    return ask(datadir, {"do": "changes"}, dict[str, list[ChangeShown]])["changes"]


def _own_changes(changes: Sequence[ChangeShown], wallet: str) -> list[ChangeShown]:
    """What waits to loosen the policy here."""
    return [one for one in changes if one.own and one.wallet == (wallet or None)]


def _agree(call: Call, datadir: DataDir, sign: Sign, who: _Payee, wallet: str, timeout_s: int) -> list[str]:
    """Agree to what others announce that allows this payee alone, until nobody's consent is missing here."""
    looked: set[str] = set()
    agreed: list[str] = []
    begun = complete = time.monotonic()
    told = False
    while time.monotonic() - begun < timeout_s:
        changes = _changes(datadir)
        for change in changes:
            change_id = change.id
            if change.own or change_id in looked or "consent" not in (change.can or ()):
                continue
            looked.add(change_id)
            if who.is_all_of(ask(datadir, {"do": "change-texts", "id": change_id}, ChangeTexts)):
                proven(call, datadir, {"do": "answer", "id": change_id, "yes": True}, AnswerTaken, sign)
                agreed.append(one_line(change.node))
                call.output.talk(f"agreed: {agreed[-1]} allows it too")
        missing = [m for one in _own_changes(changes, wallet) for m in one.missing_consents or ()]
        if missing:
            complete = time.monotonic()
            if not told:
                call.output.talk(
                    f"waiting for {', '.join(missing)}, who type there: assent policy allow {who.typed}"
                )
            told = True
        elif time.monotonic() - complete > LATE_S:
            break
        time.sleep(LOOK_S)
    return agreed


def _give(call: Call, datadir: DataDir, who: _Payee, wallet: str, agreed: list[str]) -> None:
    waiting = _own_changes(_changes(datadir), wallet)
    change = waiting[0] if waiting else None
    facts = {"payee": who.typed, "in_force": not waiting, "change": change, "agreed": agreed}
    if change is None:
        call.output.give(facts, f"allowed: {who.typed}")
        return
    call.output.give(facts, change.id)
    missing = "; ".join(change.missing or ())
    raise Waiting(f"it waits as change {change.id[:16]}; still missing: {missing}")
