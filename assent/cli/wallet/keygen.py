"""`assent keygen`: propose a wallet to the nodes, and wait until every owner has approved it and made a backup."""

from __future__ import annotations

from collections.abc import Mapping

import click

from assent._client.keeping import keep
from assent._client.new_wallets.keygen import make_wallet, repeated_or_new
from assent._client.new_wallets.proposal import Proposal, check_wallet_name, prepare_proposal
from assent._client.parsing.values import duration_s
from assent._client.session import ClientSession
from assent._client.syncing.chain_position import chain_position
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.client import as_client
from assent.cli.common.options import (
    key_index_option,
    keygen_expires_option,
    keygen_timeout_option,
    members_option,
)
from assent.cli.common.output import Output, words_table
from assent.events import Level
from cluster.devices.charter_text import Template
from cluster.protocol.roster.roster import digest, match_words
from cluster.protocol.wallets.charter import FROST_SCHEME
from cluster.protocol.wallets.charter_summary import charter_lines, leaf_warnings, participant_names
from cluster.protocol.wallets.wallet import Wallet

__all__ = ["keygen", "print_fingerprint", "print_proposal", "propose_wallet"]


@click.command()
@common
@passphrase_options
@click.option("--name", required=True, help="Name of the new wallet.")
@click.option("--threshold", type=int, required=True, help="Number of nodes that must sign a payment.")
@members_option
@key_index_option
@keygen_timeout_option
@keygen_expires_option
def keygen(
    call: Call, *, name: str, threshold: int, members: str, index: int | None, timeout: str, expires: str
) -> None:
    """Create a FROST wallet by distributed key generation. Run this on a client.

    The command proposes the wallet to the nodes and shows a fingerprint. Each node's owner checks that `assent
    pending` shows the same fingerprint, and runs `assent approve`. Each owner then verifies a backup with
    `assent backup check`. Finally, this command prints the wallet's descriptor.

    \b
    Examples:
      assent keygen --name vault --threshold 2
    """
    propose_wallet(call, name, members, Template(FROST_SCHEME, threshold), index, timeout, expires)


def propose_wallet(
    call: Call, name: str, members: str, template: Template, index: int | None, timeout: str, expires: str
) -> None:
    """Ask the nodes to create a wallet, wait until it exists, and print its descriptor.

    If the same wallet was proposed earlier, that proposal is resumed. `members`, `timeout` and `expires` are
    option values as the user typed them.
    """
    check_wallet_name(name)
    timeout_s, life_s = duration_s(timeout, "--timeout"), duration_s(expires, "--expires")
    nodes = [member.strip() for member in members.split(",")] if members else []
    with as_client(call) as unlocked:
        client, proposal = repeated_or_new(
            unlocked, name, lambda session: prepare_proposal(session, name, nodes, template, index)
        )
        thresholds = client.book.thresholds
        wallet = proposal.existing
        if wallet is not None:
            call.output.talk(f"wallet {name} already exists")
        else:
            print_proposal(call.output, client, proposal)
            wallet = make_wallet(client, proposal.charter, proposal.earlier, timeout_s, life_s, manual=True)
        keep(client.party)
        position = chain_position(client.party.datadir, wallet.charter.leaves, client.progress)
    _print_wallet(
        call.output, wallet, digest(proposal.encoded), leaf_warnings(wallet.charter, position, thresholds)
    )


def print_proposal(output: Output, client: ClientSession, proposal: Proposal) -> None:
    """Print a proposed wallet, and the fingerprint that its owners compare before they approve."""
    charter, roster = proposal.charter, client.party.need_roster()
    position = chain_position(client.party.datadir, charter.leaves, client.progress)
    names = participant_names(charter, roster)
    signers = [names[index] for index in charter.cosigners]
    output.talk(
        f"wallet {charter.name}: {charter.t} of {len(signers)} ({', '.join(signers)}), "
        f"{charter.scheme}, id {digest(proposal.encoded).hex()[:16]}"
    )
    for row in charter_lines(charter, roster, position, client.book.thresholds):
        output.talk(f"  {row}")
    output.talk("Every owner must compare this fingerprint before approving:")
    output.talk(words_table(match_words("charter", proposal.encoded)))


def print_fingerprint(output: Output, wallet: Wallet) -> tuple[str, ...]:
    """Print and return the fingerprint of a wallet that has just been finished."""
    fingerprint = match_words("wallet", wallet.recovery_data)
    output.talk(
        "Every owner has confirmed a backup. Compare the wallet's fingerprint with theirs:", Level.APPROVAL
    )
    output.talk(words_table(fingerprint))
    return fingerprint


def _print_wallet(output: Output, wallet: Wallet, charter_id: bytes, warnings: Mapping[str, str]) -> None:
    charter, fingerprint = wallet.charter, print_fingerprint(output, wallet)
    output.give(
        {
            "wallet": charter.name,
            "wallet_id": charter.wallet_id.hex(),
            "charter_id": charter_id.hex(),
            "network": charter.network,
            "scheme": charter.scheme,
            "threshold": charter.t,
            "members": charter.n,
            "cosigners": len(charter.cosigners),
            "leaves": [leaf.name for leaf in charter.leaves],
            "warnings": warnings,
            "descriptor": wallet.public.descriptor(),
            "words": list(fingerprint),
        },
        wallet.public.descriptor(),
    )
