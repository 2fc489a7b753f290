"""One channel as the adversary knows it."""

from dataclasses import dataclass, field, replace

from lightning.dealing import Book
from lightning.log.state import Channel
from lightning.log.updates import live_balances
from tests.lightning.simulation.peer import Peer


@dataclass(eq=False)
class Link:
    """`channel` is the newest certified version, also after it has left the log.

    `ours` has each pre-signed commitment with its channel. `theirs` and `closes` have what the members have signed.
    """

    id: bytes
    peer: Peer
    book: Book
    funding: tuple
    we_fund: bool
    channel: Channel | None = None
    needs_signers: bool = True
    ours: list = field(default_factory=list)
    theirs: list = field(default_factory=list)
    closes: list = field(default_factory=list)

    def copy(self):
        return replace(self, ours=list(self.ours), theirs=list(self.theirs), closes=list(self.closes))

    def htlcs(self):
        """Return the HTLCs of every commitment that is live, or that a rival entry has."""
        oldest = self.channel.ours[0].number
        drafted = (ours.balances for _, ours in self.ours if ours.number >= oldest)
        return {htlc for balances in (*live_balances(self.channel), *drafted) for htlc in balances.htlcs}
