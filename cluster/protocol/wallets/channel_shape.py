"""The rules that the charter of a new channel wallet must meet. Clients and every member check them."""

from __future__ import annotations

from cluster.errors import Refused
from cluster.protocol.roster.roster import CoordinatorEntry, Roster, RosterError
from cluster.protocol.wallets.channel_wallet import TRUSTED, ChannelSpec, is_channel_wallet
from cluster.protocol.wallets.charter import Charter
from lightning.group import certifying_quorum

AIR_GAPPED_ROLE, PHONE_ROLE = "offline", "phone"
"""The roles that pairing suggests for devices that cannot be members. Only a node itself knows what it is."""

UNREVIEWED = (
    "Nobody outside the project has reviewed the cryptography and the rules of channels, and the dealer of a book is "
    "trusted while it deals. A flaw could lose every coin of the channel wallet. Other wallets do not depend on it."
)


def needs_acknowledgement(charter: Charter) -> bool:
    """Return True if proposing or approving this wallet needs the owner to acknowledge `UNREVIEWED`."""
    return charter.network == "mainnet" and is_channel_wallet(charter)


def check_acknowledged(charter: Charter, *, is_accepted: bool) -> None:
    """Raise Refused for a channel wallet on mainnet, unless the owner has acknowledged `UNREVIEWED`."""
    if needs_acknowledgement(charter) and not is_accepted:
        raise Refused(
            "nobody outside the project has reviewed the protocol of channels; to use it on mainnet, acknowledge "
            "that at the prompt of `assent channel setup` and `assent approve`, or with --accept-unreviewed",
            code="unreviewed-protocol",
        )


def host_in(roster: Roster, spec: ChannelSpec) -> CoordinatorEntry | None:
    """Return the coordinator that hosts a channel wallet, or None if the roster has no such coordinator."""
    return next((entry for entry in roster.coordinators if entry.identity.startswith(spec.host_prefix)), None)


def check_channel_shape(charter: Charter, spec: ChannelSpec, roster: Roster) -> None:
    """Raise ValueError unless a channel wallet with this charter may be made."""
    certifying_quorum(charter.t, charter.n, spec.f)
    if charter.leaves or charter.outsiders:
        # Whoever spends by a leaf obeys no policy, and could take the coins that pay for an exit.
        raise RosterError("a channel wallet has no recovery leaves and no keys but its nodes'")
    if host_in(roster, spec) is None:
        raise RosterError("the host of a channel wallet must be a coordinator of the cluster")


def quorum_words(t: int, n: int, f: int) -> str:
    """Say how many members of a valid channel wallet must stay on, may be off, and may be hostile."""
    w = certifying_quorum(t, n, f)
    spare = f"{n - w} may be off" if w < n else "none may be off"
    return (
        f"{w} of the {n} members must stay on, and {spare}; any {t} can close a channel; "
        f"the coins are safe while at most {f} {'is' if f == 1 else 'are'} hostile"
    )


def channel_lines(charter: Charter, spec: ChannelSpec, roster: Roster) -> tuple[str, ...]:
    """Return the lines that tell an owner what it means to be a member of this channel wallet."""
    host = host_in(roster, spec)
    return (
        f"this is a CHANNEL WALLET for Lightning, hosted by {'a removed coordinator' if host is None else host.name}",
        quorum_words(charter.t, charter.n, spec.f),
        "the members sign for channels within their policies, without asking their owners",
        TRUSTED,
    )
