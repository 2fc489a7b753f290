"""What a channel wallet needs before it opens a channel on mainnet. Members enforce it, and clients say it early."""

from __future__ import annotations

from cluster.features.channels.protocol.members.addresses import Standing
from cluster.protocol.roster.roster import Roster
from lightning.group import Group


def dealer_fault(roster: Roster, host: bytes, dealer: bytes) -> str:
    """Return a line if the roster shows that a dealer is on the host's device, or "".

    Whoever broke into that one device could take the channel, with a peer of their own. No key shows where it is
    kept, so this goes by the names that pairing gives to a node, and to the client and the coordinator beside it.
    """
    host_name, name = roster.name_of(host), roster.name_of(dealer)
    device = host_name.removesuffix("-coordinator")
    if roster.network != "mainnet" or name not in {host_name, device, f"{device[:24]}-client"}:
        return ""
    return (
        f"on mainnet, `{name}` may not deal books, because it is on the device of the host `{host_name}`; deal on "
        "another device, best an air-gapped signer, with `assent channel deal --key KEY --out FILE`"
    )


def links_fault(roster: Roster, standing: Standing) -> str:
    """Return a line if a wallet on mainnet cannot do without its host, or ""."""
    if roster.network != "mainnet" or standing.can_do_without_host:
        return ""
    return f"on mainnet, no channel opens while {standing.advice(roster.name_of)}"


def backends_fault(roster: Roster, group: Group, standing: Standing) -> str:
    """Return a line unless a wallet on mainnet has t honest members whom no silent oracle can stop, or "".

    A member cannot judge another's oracles, and its own refusal would not stop w others. So all count the backends.
    """
    need, count = group.t + group.f, group.n - len(standing.without_backend)
    if roster.network != "mainnet" or count >= need:
        return ""
    return (
        f"on mainnet, {need} members need a chain backend, or silenced oracles could keep a preimage from them; run "
        f"`assent chain use URL --node` on {need - count} of {', '.join(map(roster.name_of, standing.without_backend))}"
        ", with --now"
    )
