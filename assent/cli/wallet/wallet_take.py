"""The prompts and output of `assent wallet take`, which imports the cluster's wallets into a client."""

from __future__ import annotations

from collections.abc import Sequence

import click

from assent._client.coordinator import require_coordinator
from assent._client.keeping import keep
from assent._client.new_wallets.wallet_import import ImportedWallet, import_wallets, signers_title
from assent._client.session import ClientSession
from assent._client.syncing.chain_position import chain_position
from assent.cli.common.call import Call
from assent.cli.common.client import as_client
from assent.cli.common.output import Output, words_table
from assent.events import Level
from cluster.protocol.roster.roster import match_words
from cluster.protocol.wallets.charter_summary import charter_lines
from cluster.protocol.wallets.wallet import Wallet

__all__ = ["take_wallets"]


def take_wallets(call: Call, name: str, *, sure: bool) -> None:
    """Show the wallets that this client lacks, and import them once the user confirms. `sure` skips the prompt."""
    with as_client(call, reads=True, before_unlock=require_coordinator) as client:

        def confirm(wallets: Sequence[Wallet]) -> bool:
            for wallet in wallets:
                _print_wallet(call.output, client, wallet)
            return sure or click.confirm("Does every fingerprint match?", err=True)

        result = import_wallets(client, name, confirm)
        keep(client.party)
    for imported in result.imported:
        call.output.talk(_used_addresses(imported))
    facts = [
        {"name": imported.name, "wallet_id": imported.wallet_id.hex(), "next_receive": imported.next_receive}
        for imported in result.imported
    ]
    text = "nothing was taken" if result.skipped else "every wallet of the cluster is here"
    names = ", ".join(imported.name for imported in result.imported)
    call.output.give({"taken": facts, "left": result.skipped}, f"taken: {names}" if names else text)


def _print_wallet(output: Output, client: ClientSession, wallet: Wallet) -> None:
    roster = client.party.need_roster()
    output.talk(signers_title(wallet, roster))
    position = chain_position(client.party.datadir, wallet.charter.leaves, client.progress)
    for row in charter_lines(wallet.charter, roster, position, client.book.thresholds):
        output.talk(f"  {row}")
    if not wallet.may_receive:
        output.talk(
            "  not every owner has confirmed a backup yet, so it can spend but shows no address",
            Level.WARNING,
        )
    output.talk("Compare its fingerprint with a node owner's:")
    output.talk(words_table(match_words("wallet", wallet.recovery_data)))


def _used_addresses(wallet: ImportedWallet) -> str:
    """Return a message that says which addresses of an imported wallet are used, and how to skip more.

    The nodes' count may be too low, because they learn of an address only when its coins are spent.
    """
    known = f"its nodes report that the addresses below {wallet.next_receive} are used"
    if wallet.next_receive is None:
        known = "too few nodes reported which addresses are used"
    return (
        f"wallet {wallet.name}: {known}; if later ones were handed out, skip them with "
        f"`assent address --index LAST --wallet {wallet.name}`"
    )
