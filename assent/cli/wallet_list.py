"""`assent wallets`: what is often asked, and so loads no more than it needs."""

from __future__ import annotations

from collections.abc import Sequence

import click
from msgspec.structs import replace

from assent.cli.call import Call, common
from cluster.admin.replies import WalletShown
from cluster.process.config import read_config
from cluster.storage.datadir import DataDir

__all__ = ["wallets", "wallets_of"]


@click.command()
@common
def wallets(call: Call) -> None:
    """List the wallets known here."""
    datadir = call.locate()
    role = read_config(datadir).role
    found = _on_record(datadir, role) if role in {"client", "person"} else wallets_of(datadir)
    none = "no wallet here yet" + (
        "; `assent wallet take` gets those of the cluster" if role == "client" else ""
    )
    call.output.give({"wallets": found}, "\n".join(map(_line, found)) or none)


def wallets_of(datadir: DataDir) -> Sequence[WalletShown]:
    """The wallets of a running node or coordinator."""
    from assent.node import process_of

    return process_of(datadir).wallets()


def _on_record(datadir: DataDir, role: str) -> list[WalletShown]:
    """The wallets of a device that has no running process."""
    from assent._client.records import book_of
    from cluster.admin.wallet_facts import wallet_facts
    from cluster.process.party import opened

    with opened(datadir, role) as party:
        if role == "client":
            known = ((name, one.wallet, one.stage) for name, one in book_of(party).wallets.items())
            return [
                replace(wallet_facts(wallet, stage), name=name) for name, wallet, stage in known if wallet
            ]
        from cluster.devices.person_book import PersonBook

        return [wallet_facts(one, "complete") for one in PersonBook.of(party.standing).wallets.values()]


def _line(one: WalletShown) -> str:
    """One wallet: how many sign of how many, node or not, and how."""
    scheme, more = one.scheme.partition(" ")[0], f"; leaves: {', '.join(one.leaves)}" if one.leaves else ""
    return f"{one.name}: {one.t} of {one.cosigners}, {scheme}, {one.network}, {one.stage}{more}"
