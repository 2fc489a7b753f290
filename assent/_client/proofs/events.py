"""Progress events of making and checking a proof."""

from __future__ import annotations

from typing import ClassVar

from assent.events import Event, Level
from cluster.admin.dates import local_date
from cluster.errors import one_line


def counted(count: int, one: str, several: str = "") -> str:
    """Return a number with its noun, such as `1 coin` or `1,000 coins`."""
    return f"{count:,} {one if count == 1 else several or one + 's'}"


class ReservesListed(Event, frozen=True):
    """The coins of a proof of reserves are chosen, and the nodes are about to be asked."""

    sats: int
    coins: int
    addresses: int
    height: int
    requests: int

    def describe(self) -> str:
        """Return what is proven, and in how many requests."""
        return (
            f"proving {self.sats:_}sat at block {self.height:,}: {counted(self.coins, 'coin')} on "
            f"{counted(self.addresses, 'address', 'addresses')}, in {counted(self.requests, 'request')}"
        )


class ReservesOmit(Event, frozen=True):
    """What a proof of reserves leaves out: what the balance exceeds it by, and these other wallets.

    `spent_sats` of the proof's coins have been spent since its block.
    """

    later_sats: int
    spent_sats: int
    wallets: tuple[str, ...]
    channel_wallets: tuple[str, ...]

    def describe(self) -> str:
        """Return what is left out, and what the proof reveals."""
        omitted = [f"{self.later_sats:_}sat by which the balance has grown since"] if self.later_sats else []
        omitted += [f"wallet {name} (prove it separately)" for name in self.wallets]
        omitted += [f"the coins and channel balances of wallet {name}" for name in self.channel_wallets]
        spent = (
            f"  spent since: {self.spent_sats:_}sat of these coins, change included, as a check will show\n"
        )
        return (
            f"  left out: {'; '.join(omitted) or 'nothing that this client knows of'}\n"
            f"{spent if self.spent_sats else ''}"
            "  whoever gets the proof learns these addresses and coins, and can follow them on the chain"
        )


class EarlierBlockKept(Event, frozen=True):
    """The same challenge was answered for an earlier block, and that proof is continued or given again."""

    level: ClassVar[Level] = Level.WARNING
    height: int
    time_s: int
    is_signed: bool

    def describe(self) -> str:
        """Return the block and its date, and how to prove the present coins."""
        block = f"block {self.height:,} of {local_date(self.time_s * 1000)}"
        if self.is_signed:
            return f"this challenge was signed for {block}; --again makes a proof for the newest block"
        return (
            f"resuming the request with this challenge, for {block}; "
            "for the newest block, use --withdraw now, or --again afterwards"
        )


class BlockNotChecked(Event, frozen=True):
    """A signed proof of reserves is given again while the chain backend is unreachable."""

    level: ClassVar[Level] = Level.WARNING
    height: int

    def describe(self) -> str:
        """Return what could not be checked."""
        return f"cannot reach the chain backend to see that block {self.height:,} is still in the best chain"


class AskingAnew(Event, frozen=True):
    """An earlier request for the same proof has ended without a signature, so a new one is sent."""

    level: ClassVar[Level] = Level.WARNING
    request_id: bytes
    outcome: str

    def describe(self) -> str:
        """Return what became of the earlier request."""
        return (
            f"the earlier request {self.request_id.hex()[:16]} {self.outcome}; a new one needs new approvals"
        )


class ApprovalNeeded(Event, frozen=True):
    """Owners or approvers are asked to approve a request."""

    level: ClassVar[Level] = Level.WARNING
    request_id: bytes

    def describe(self) -> str:
        """Return how they approve."""
        return (
            f"to approve, each runs `assent approve {self.request_id.hex()[:16]}` on their own device, "
            "or opens the app on a phone"
        )


class SignerOffline(Event, frozen=True):
    """These unconnected nodes could sign by bundles. `is_known` is False if they may only be switched off."""

    level: ClassVar[Level] = Level.WARNING
    nodes: tuple[str, ...]
    request_id: bytes
    is_known: bool

    def describe(self) -> str:
        """Return the commands of a round trip."""
        names = " or ".join(self.nodes)
        lead = f"to have the air-gapped signer {names} sign" if self.is_known else f"if {names} is air-gapped"
        return (
            f"{lead}, run `assent offline export {self.request_id.hex()[:16]} --out FOLDER` here, "
            "`assent offline sign FOLDER` there, `assent offline import FOLDER` here, and then this command again"
        )


class ProofStartedAgain(Event, frozen=True):
    """An earlier proof with the same challenge cannot be continued."""

    level: ClassVar[Level] = Level.WARNING
    height: int
    reason: str

    def describe(self) -> str:
        """Return why a new proof is made."""
        return (
            f"making a new proof, since the one for block {self.height:,} with this challenge {self.reason}"
        )


class PartSigned(Event, frozen=True):
    """Another of a proof's several requests is signed."""

    done: int
    total: int

    def describe(self) -> str:
        """Return how many requests are signed."""
        return f"signed {self.done} of {self.total} requests"


class KeyPathNotUsed(Event, frozen=True):
    """The signers were not those of the key path, so the signature is by a script."""

    level: ClassVar[Level] = Level.WARNING
    key_path_signers: tuple[str, ...]

    def describe(self) -> str:
        """Return a warning that other software may reject the signature."""
        return (
            "this proof is by a script of the wallet's tree, since the key path needs "
            f"{' and '.join(self.key_path_signers)}; "
            "it is valid, but it reveals that script, and some verifiers accept only the key path "
            "(--again asks anew)"
        )


class SignaturesChecked(Event, frozen=True):
    """So many of a proof's signatures are verified."""

    done: int
    total: int

    def describe(self) -> str:
        """Return how many signatures are verified."""
        return f"verified {self.done:,} of {counted(self.total, 'signature')}"


class CoinsSought(Event, frozen=True):
    """A proof's coins are about to be looked up in these blocks."""

    coins: int
    first: int
    last: int
    backend: str

    def describe(self) -> str:
        """Return what is looked up, and where."""
        return (
            f"looking up {counted(self.coins, 'coin')} in blocks {self.first:,} to {self.last:,}, "
            f"at {one_line(self.backend)}"
        )
