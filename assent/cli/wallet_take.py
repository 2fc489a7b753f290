"""What `assent wallet take` does: a client gets the wallets of its cluster from the coordinators."""

from __future__ import annotations

import os
from collections.abc import Mapping

import click

from assent._client.records import book_of
from assent._client.session import ClientSession
from assent.cli.call import Call
from assent.cli.client import as_client
from assent.cli.output import words_table
from cluster.devices.taking import Read, called, lacks, taken, unmistakable
from cluster.devices.wallet_book import full_name
from cluster.devices.wallet_search import WalletSearch
from cluster.errors import ConfigError, PeerError, Refused, UsageError
from cluster.process.device_connection import now
from cluster.roster.roster import match_words
from cluster.wallets.backup import BackupError
from cluster.wallets.charter_summary import charter_lines, participant_names
from cluster.wallets.wallet import Wallet

__all__ = ["take_wallets"]

ANSWER_S = 10.0
"""How long to wait for the first coordinator."""

MORE_S = 5.0
"""How long to wait for the others, and then for what nodes say of used addresses."""


def take_wallets(call: Call, name: str, *, sure: bool) -> None:
    """Find what this client lacks, show who stands by it, and take it once the person agrees."""
    with as_client(call) as client:
        search, new = _search(call, client)
        chosen = _chosen(call, client, new, name)
        for _, wallet in chosen:
            _tell(call, client, wallet)
        client.party.leave()
        if chosen and not sure and not click.confirm("Are all the words the same?", err=True):
            raise Refused("not taken; nothing was changed")
        used = {wallet.wallet_id: search.used(wallet.charter) for _, wallet in chosen}
        names = _keep(client, chosen, used)
    facts = []
    for wallet_id, indexes in used.items():
        next_receive = None if indexes is None else indexes[0]
        _tell_used(call, names[wallet_id], next_receive)
        facts.append({"name": names[wallet_id], "wallet_id": wallet_id.hex(), "next_receive": next_receive})
    left = [full_name(wallet.charter) for _, wallet in new if wallet.wallet_id not in used]
    text = "nothing was taken" if left else "every wallet of the cluster is here"
    call.output.give(
        {"taken": facts, "left": left}, f"taken: {', '.join(names[one] for one in used)}" if used else text
    )


def _keep(
    client: ClientSession, chosen: list[Read], used: Mapping[bytes, tuple[int, int] | None]
) -> dict[bytes, str]:
    """Write them down, beside whatever other commands wrote meanwhile; what each wallet is called here, by its id."""
    client.party.enter()
    try:
        records = taken(
            chosen,
            book_of(client.party),
            now().wall_ms,
            lambda wallet: used.get(wallet.wallet_id) or (0, 0),
        )
    except BackupError as error:
        raise ConfigError(str(error)) from None
    client.party.append(records)
    return {one.charter.wallet_id: name for name, one in book_of(client.party).wallets.items()}


def _tell_used(call: Call, name: str, next_receive: int | None) -> None:
    """Nodes know an address once it was spent from; who was given one before that, only the lost client knew."""
    seen = f"its nodes have seen the addresses below {next_receive} used"
    if next_receive is None:
        seen = "too few nodes could say which addresses are used"
    call.output.talk(
        f"wallet {name}: {seen}; if later ones were given out, go on after the last: "
        f"`assent address --index LAST --wallet {name}`"
    )


def _search(call: Call, client: ClientSession) -> tuple[WalletSearch, list[Read]]:
    """What coordinators show that is not here, and what nodes say of its addresses; PeerError without any answer."""
    with client.line() as line:
        search, step = line.client.look_for_wallets(now(), os.urandom(32))
        line.send(step)
        if not line.wait(lambda: search.answered, ANSWER_S):
            raise PeerError(line.silence)
        line.wait(lambda: search.is_whole, MORE_S)
        if search.behind and not search.listed:
            raise PeerError(
                f"{line.where} is of an older release and gives no wallets: "
                "take each from its backup (`assent backup check FILE`)"
            )
        new = []
        for backup, wallet in search.found(client.book.by_id):
            try:
                new += [(backup, wallet)] if lacks(client.book, backup, wallet) else []
            except BackupError as error:
                call.output.talk(f"a coordinator shows what cannot be: {error}")
        line.wait(lambda: all(search.used(wallet.charter) is not None for _, wallet in new), MORE_S)
    return search, new


def _chosen(call: Call, client: ClientSession, new: list[Read], name: str) -> list[Read]:
    """The wallet that is meant, or all that are clear; of two that could be mixed up the person says which."""
    if name:
        chosen = called(name, client.book, new)
        if not chosen:
            known = ", ".join(full_name(wallet.charter) for _, wallet in new) or "none"
            raise UsageError(f"the coordinators show no wallet {name} that is not here; to be taken: {known}")
        return chosen
    clear = unmistakable(client.book, new)
    for one in new:
        if one not in clear:
            call.output.talk(
                f"{_title(client, one[1])} is not the only one of its name or id: "
                f"`assent wallet take {full_name(one[1].charter)}` takes it"
            )
    return clear


def _title(client: ClientSession, wallet: Wallet) -> str:
    charter = wallet.charter
    names = participant_names(charter, client.party.need_roster())
    cosigners = ", ".join(names[i] for i in charter.cosigners)
    return f"wallet {charter.name} ({charter.t} of {len(charter.cosigners)}: {cosigners})"


def _tell(call: Call, client: ClientSession, wallet: Wallet) -> None:
    """Who signs, by which ways, and the words, which tell it from one that a few nodes made up."""
    talk, charter = call.output.talk, wallet.charter
    talk(_title(client, wallet))
    for line in charter_lines(charter, client.party.need_roster(), client.book.thresholds):
        talk(f"  {line}")
    if not wallet.may_receive:
        talk("  not every member has a copy yet: it can be spent from, and shows no address")
    talk("its words, to be compared with an owner's:")
    talk(words_table(match_words("wallet", wallet.recovery_data)))
