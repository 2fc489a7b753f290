"""Which wallets a stolen node has held. Its share stays valid, whatever was dealt since."""

from __future__ import annotations

from cluster.protocol.members.history import History
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.charter import Charter


def ever_held(history: History, first: Charter) -> set[bytes]:
    """Return the nodes that hold or held a share of the wallet with this first charter."""
    chains = (chain for chain in history.shares.values() if chain.origin.describes(first))
    later = (epoch.target.holders for chain in chains for epoch in chain.epochs.values())
    return {member.identity for member in first.members}.union(*later)


def deposit_warning(history: History, first: Charter) -> str:
    """Return why nobody should pay into a wallet, or "" if no link calls one of its holders stolen."""
    stolen = {key for epoch in history.epochs.values() for key in epoch.edits.stolen}
    names = sorted({history.nodes[key].name for key in stolen & ever_held(history, first)})
    if not names:
        return ""
    instead = "use the wallet to which `assent wallet move` takes its coins"
    if is_channel_wallet(first):
        instead = "close its channels, empty it, and make another with `assent channel setup --name NAME`"
    why = f"the share of the stolen node {', '.join(names)} stays valid"
    return f"do not pay into wallet {first.name}: {why}; {instead}"
