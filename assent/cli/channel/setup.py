"""`assent channel setup`: make the wallet that holds channels."""

from __future__ import annotations

import click

from assent._client.channels.accounting.history_setting import history_ms, keep_history_for
from assent._client.channels.host_link import host_of
from assent._client.channels.host_reliance import check_new_wallet
from assent._client.channels.listing import dealing_key
from assent._client.channels.opening.setup import Wishes, make_channel_wallet, plan_channel_wallet
from assent._client.new_wallets.keygen import repeated_or_new
from assent._client.new_wallets.proposal import check_wallet_name
from assent._client.parsing.values import duration_s
from assent.cli.channel.options import LIMITS
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.client import as_client
from assent.cli.common.output import Output
from assent.cli.common.unreviewed import acknowledge_channels
from assent.cli.member.options import channels_unreviewed_option
from assent.cli.wallet.keygen import print_fingerprint, print_proposal
from cluster.features.channels.protocol.group import group_of
from cluster.process.settings.config import read_config
from cluster.protocol.roster.roster import Roster, digest
from cluster.protocol.wallets.channel_shape import quorum_words
from cluster.protocol.wallets.wallet import Wallet

__all__ = ["setup"]

_PROPOSAL_LIFE_S = 24 * 3600

_ON_MAINNET = (
    "On mainnet, each member needs a cap, and no book may be dealt on the host's device; "
    "`assent pages hold-a-channel` has the steps."
)


@click.command(epilog=LIMITS)
@common
@passphrase_options
@click.option("--name", default="channels", show_default=True, help="Name of the new wallet.")
@click.option(
    "--members",
    default="",
    help="Comma-separated names of 3 to 7 nodes that stay on (default: all but the phone and the air-gapped signer).",
)
@click.option(
    "--threshold",
    type=int,
    help="Number of members that can close a channel (default: the lowest that lets the most members be off).",
)
@click.option(
    "--hostile",
    type=int,
    default=1,
    show_default=True,
    help="Number of members that may be hostile without loss.",
)
@click.option(
    "--host",
    default="",
    metavar="NAME",
    help="Coordinator that connects to the peers (default: the roster's first).",
)
@click.option(
    "--timeout",
    default="1h",
    show_default=True,
    help="How long to wait for the owners' approvals and backups. After a timeout, run the command again to resume.",
)
@click.option(
    "--keep-history",
    metavar="TIME",
    help="Let this device delete channel records that nothing needs after this time, such as 30d, or keep them "
    "`forever` (the default). The accounts stay. It also works for an existing wallet.",
)
@channels_unreviewed_option
def setup(
    call: Call,
    *,
    name: str,
    members: str,
    threshold: int | None,
    hostile: int,
    host: str,
    timeout: str,
    keep_history: str | None,
    accept_unreviewed: bool,
) -> None:
    """Create the wallet that holds channels, and say how many machines must stay on. Run this on a client.

    It has its own key, so a flaw in channels cannot reach the other wallets. Each owner runs
    `assent approve ID --setup`, which sets that member's chain backend and listener and verifies its backup.
    Members and the host can be replaced later, but no member can be added.

    On mainnet, you and each owner acknowledge that channels are unreviewed, and each owner sets a cap.

    \b
    Examples:
      assent channel setup
      assent channel setup --members home,office,cloud,spare --threshold 3
    """
    check_wallet_name(name)
    timeout_s = duration_s(timeout, "--timeout")
    keep_ms = None if keep_history is None else history_ms(keep_history)
    wishes = Wishes(
        name, [node.strip() for node in members.split(",")] if members else [], threshold, hostile, host
    )
    with as_client(call) as unlocked:
        client, proposal = repeated_or_new(
            unlocked, name, lambda session: plan_channel_wallet(session, wishes)
        )
        roster = client.party.need_roster()
        wallet = proposal.existing
        if wallet is None:
            is_accepted = acknowledge_channels(call, proposal.charter, is_given=accept_unreviewed)
            print_proposal(call.output, client, proposal)
            wallet = make_channel_wallet(
                client, proposal, timeout_s, _PROPOSAL_LIFE_S, accept_unreviewed=is_accepted
            )
            check_new_wallet(client, wallet)
        else:
            call.output.talk(f"wallet {name} already exists")
    _offer_deletion(call, keep_ms)
    _print_wallet(call.output, wallet, roster, digest(proposal.encoded))


def _offer_deletion(call: Call, keep_ms: int | None) -> None:
    if keep_ms is not None:
        setting = keep_history_for([call.locate(role) for role in ("", "coordinator", "client")], keep_ms)
        call.output.talk(
            f"Set `{setting}` on this device. Add that line to config.yaml on each other device with a member or "
            "the host; each takes it up at its next start."
        )
    elif not read_config(call.locate("client")).keep_channel_history_ms:
        call.output.talk(
            "Every record is kept for good. For more than 10,000 payments a day, repeat this command with "
            "`--keep-history 30d`; an audit then proves only the last 30 days."
        )


def _print_wallet(output: Output, wallet: Wallet, roster: Roster, charter_id: bytes) -> None:
    group, name, words = group_of(wallet), wallet.charter.name, print_fingerprint(output, wallet)
    facts = {
        "wallet": name,
        "wallet_id": wallet.wallet_id.hex(),
        "charter_id": charter_id.hex(),
        "network": group.network,
        "members": [roster.name_of(member) for member in group.members],
        "threshold": group.t,
        "must_stay_on": group.w,
        "may_be_hostile": group.f,
        "host": host_of(wallet, roster).name,
        "dealing_key": dealing_key(wallet),
        "descriptor": wallet.public.descriptor(),
        "words": list(words),
    }
    lines = (
        f"channel wallet {name} is ready: {quorum_words(group.t, group.n, group.f)}",
        f"dealing key, for an air-gapped dealer: {dealing_key(wallet)}",
        "Next: `assent channel open NODE@HOST:PORT AMOUNT`, or `assent channel accept` to let a peer open one",
        *((_ON_MAINNET,) if group.network == "mainnet" else ()),
    )
    output.give(facts, "\n".join(lines))
    output.talk(LIMITS)
