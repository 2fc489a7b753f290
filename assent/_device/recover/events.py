"""Progress events of a recovery. Most tell the user what was restored and what remains to be done."""

from __future__ import annotations

from assent._client.datadir.held_programs import RESUME_ADVICE
from assent.events import Event, Level

__all__ = [
    "AcknowledgementsMissing",
    "AnchorSuggested",
    "ApproverRestored",
    "ChannelsForgotten",
    "ClientRestored",
    "CompanionRemoved",
    "CompanionRestored",
    "CoordinatorRestored",
    "EpochRestored",
    "MemberFound",
    "NewWordsNeeded",
    "OtherSharings",
    "OtherWallets",
    "RestoredFromBackups",
    "RestoredFromStore",
    "StandbyNotRestored",
    "StandbyRestored",
    "StoreVerified",
]


class CoordinatorRestored(Event, frozen=True):
    """A coordinator was restored with an empty database."""

    name: str
    endpoint: str

    def describe(self) -> str:
        """Return a message that the coordinator was restored, and how its empty database gets refilled."""
        return (
            f"Restored coordinator {self.name}, which others reach at {self.endpoint}. Its database is empty.\n"
            "Once it runs, the nodes send it the open requests, and clients retry theirs under the same ids."
        )


class ClientRestored(Event, frozen=True):
    """A client or viewer was restored with these wallets."""

    name: str
    wallets: tuple[str, ...]
    role: str = "client"

    def describe(self) -> str:
        """Return a message that names the restored client and its wallets, or says how to import them."""
        if self.role == "receiver":
            return (
                f"Restored receiver {self.name}. Write its service.yaml again (`assent pages sell-a-page`)."
            )
        if not self.wallets:
            return (
                f"Restored {self.role} {self.name} with no wallet. Run `assent wallet take` to import the cluster's."
                f"\n{RESUME_ADVICE}"
            )
        return (
            f"Restored {self.role} {self.name} with {', '.join(self.wallets)}. "
            f"Run `assent wallet take` to import the cluster's other wallets.\n{RESUME_ADVICE}"
        )


class ApproverRestored(Event, frozen=True):
    """An approver's device was restored."""

    name: str

    def describe(self) -> str:
        """Return a message that the approver was restored, and will get its data from the coordinators."""
        return f"Restored approver {self.name}. The coordinators will send it the wallets and open requests."


class CompanionRestored(Event, frozen=True):
    """Event: restoring a node also restored the coordinator or client on its device, from the same seed phrase."""

    role: str
    name: str

    def describe(self) -> str:
        """Return a message that names the coordinator or client that was restored with the node."""
        restored = f"Also restored {self.role} {self.name}."
        stored = "If it had a state store, first run `assent store use WHERE --only client`."
        return f"{restored} {stored}\n{RESUME_ADVICE}" if self.role == "client" else restored


class StandbyRestored(Event, frozen=True):
    """A client that has a state store is back as a standby. `trouble` says why it lacks the store's log, if it does."""

    name: str
    trouble: str

    def describe(self) -> str:
        """Return how the client becomes the writer."""
        text = (
            f"Client {self.name} has a state store, so it is a standby here. "
            "Unless another computer has taken over, run `assent client take-over`.\n"
            "Of its service.yaml only the webhooks come back, at the takeover; "
            "set the HTTP API again with `assent service configure`."
        )
        if not self.trouble:
            return text
        return (
            f"{text}\nIts store could not be read: {self.trouble}\n"
            "`assent store use WHERE --only client` names another way to it, and `assent store leave` does without."
        )


class StandbyNotRestored(Event, frozen=True):
    """The device had a client whose seed does not derive from the node's."""

    name: str

    def describe(self) -> str:
        """Return how to get it back."""
        return (
            f"This seed phrase does not give client {self.name}; get it again with `assent client standby`.\n"
            "If no writer is left, give that client's own seed phrase and this node's passphrase to "
            "`assent recover --role client --from-store WHERE --datadir DATADIR/client`."
        )


class CompanionRemoved(Event, frozen=True):
    """The coordinator or client on a restored node's device has left the roster, so it was not restored."""

    role: str
    name: str

    def describe(self) -> str:
        """Return a message that names the coordinator or client that was left out."""
        return f"Did not restore {self.role} {self.name}: it was removed or replaced."


class EpochRestored(Event, frozen=True):
    """A node was restored in this roster epoch. The cluster may be in a later one."""

    level = Level.WARNING
    epoch: int

    def describe(self) -> str:
        """Return the advice to compare the epoch with another owner, since a coordinator can hide newer ones."""
        return (
            "This node obeys removed members until it has caught up. Before you approve anything, start it, and check "
            "that `assent roster show` prints the same here as on another owner's node."
        )


class NewWordsNeeded(Event, frozen=True):
    """A restored node has forgotten which changes of nodes it signed, so it cannot receive a new share."""

    name: str

    def describe(self) -> str:
        """Return the command that lets the node take part in a change of nodes again."""
        command = f"assent member replace {self.name} --new-words"
        return f"Before you add, replace or remove a node, give this one a new seed phrase: `{command}`."


class ChannelsForgotten(Event, frozen=True):
    """A member of a channel wallet was restored from backups, which hold no state of its channels."""

    level = Level.WARNING
    wallet: str

    def describe(self) -> str:
        """Return what this node cannot do yet, and what to do about it."""
        return (
            f"This node takes no part in the channels of wallet {self.wallet} until the others have let it back.\n"
            "Keep them on; `assent pages recover-channels#restore-a-member` has the steps."
        )


class OtherSharings(Event, frozen=True):
    """A restored node's seed phrase also has a share among other holders, or under another threshold."""

    sharings: tuple[str, ...]

    def describe(self) -> str:
        """Return the options that restore those shares."""
        lines = "".join(f"\n  {sharing}" for sharing in self.sharings)
        return (
            "Shares of different versions do not add up. If too few seed phrases of these holders are left, recover "
            f"every device again, into a new --datadir, with:{lines}"
        )


class OtherWallets(Event, frozen=True):
    """The links in a restored node's backups give it a share of further wallets, whose backups were not given."""

    level = Level.WARNING
    wallets: tuple[str, ...]

    def describe(self) -> str:
        """Return the wallets that were not restored, and how to restore them."""
        return (
            f"NOT restored: this node also has a share of wallet {', '.join(self.wallets)}. Each wallet needs its own "
            "backup.\nUnless `assent status` lists them once this node has met its peers, stop it and recover it again "
            "into a new --datadir, with one --backup for each wallet."
        )


class RestoredFromBackups(Event, frozen=True):
    """A node got its keys and shares back from wallet backups, but not its history."""

    level = Level.WARNING

    def describe(self) -> str:
        """Return a message that lists what a backup does not restore."""
        return (
            "Restored the node's keys and shares. A backup has no history:\n"
            "  - every budget starts used up, and you are asked again about requests that you have answered\n"
            "  - if you had frozen a wallet here, run `assent freeze` again at once\n"
            "  - if you have used more than 1,000 addresses, run `assent address --used N`\n"
            "  - if your own chain backend is not listed below, choose it again with `assent chain use`"
        )


class AcknowledgementsMissing(Event, frozen=True):
    """A node or client was restored from a backup that was made before every owner had acknowledged the wallet."""

    level = Level.WARNING
    wallet: str
    role: str

    def describe(self) -> str:
        """Return a message that the wallet shows no address yet, and how the device gets what is missing."""
        how = "Run `assent wallet take` to fetch them."
        if self.role == "node":
            how = (
                "It gets them once it runs, and has met a node that still has them; an air-gapped signer gets them "
                "with its next bundle.\nIf every disk was lost, recover every node that made the wallet: they "
                "acknowledge it again. If one has been replaced, move the coins."
            )
        return (
            f"The backup of wallet {self.wallet} lacks the owners' acknowledgements, so this device shows no "
            f"address yet.\n{how}"
        )


class AnchorSuggested(Event, frozen=True):
    """A restored node has no anchor file (rollback detection). The shell `command` would configure one on this disk."""

    command: str

    def describe(self) -> str:
        """Return a message with the command that configures an anchor file (rollback detection)."""
        return f"To keep a guard file on this disk, as `assent join` does, run: {self.command}"


class MemberFound(Event, frozen=True):
    """No name was given, and the seed phrase belongs to this member. Nothing has been written yet."""

    level = Level.WARNING
    role: str
    name: str

    def describe(self) -> str:
        """Return the member's name, so that the user can stop if that device is not the lost one."""
        return f"This seed phrase belongs to {self.role} {self.name}. Go on only if that device never runs again."


class StoreVerified(Event, frozen=True):
    """Event: every record in a node's state store (remote encrypted copy of its records) passed verification."""

    records: int
    name: str
    network: str

    def describe(self) -> str:
        """Return a message that says how many of the node's records were verified."""
        return f"Verified {self.records} records of node {self.name} on {self.network}."


class RestoredFromStore(Event, frozen=True):
    """A node was restored from its state store, the encrypted copy of its record log."""

    level = Level.WARNING
    budgets_exhausted: bool
    needs_peers: bool

    def describe(self) -> str:
        """Return a message that the node was restored, with any limits on its signing that now apply."""
        notes = []
        if self.budgets_exhausted:
            notes.append(
                "every budget starts exhausted, because this node is a wallet's only member and no peer can confirm "
                "that the records are complete"
            )
        if self.needs_peers:
            notes += [
                "without an intact guard file, the node signs nothing until its peers confirm that no record is "
                "missing; start them first, then this node",
                "if records are missing or no peer is available, run `assent quarantine show`, then "
                "`assent quarantine end`",
                "missing suspensions come back from a coordinator; see `assent status` before you end it",
            ]
        notes.append("never run the old node again: two copies conflict at the state store and stop")
        heading = "Restored keys, shares, policies, budgets, freezes and requests from the state store."
        return "\n  - ".join([heading, *notes])
