"""Offers a restored node the policies that its own seed has sealed or signed, and shows what they are."""

from __future__ import annotations

import shlex
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from assent._device.policies.profile_files import profile_of
from assent._device.policies.ready import built_in_policy_texts
from assent.events import Event, Level, Progress
from cluster.admin.dates import local_date
from cluster.errors import ClusterError, one_line
from cluster.features.pairing.departures import Rules, departures, listed, rules_in_notes
from cluster.features.pairing.ready_policies import address_of, payee_names, recognised
from cluster.features.pairing.restored_policies import Restorable, policy_records
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.protocol.messages.changes.device_notes import DeviceNote
from cluster.protocol.records.log import NO_WALLET, Record
from cluster.protocol.roster.roster import NodeEntry, Roster
from cluster.signer.judge.noted_policy import noted_policy
from cluster.signer.judge.profiles import Texts
from policy.profile.wording import sats

__all__ = ["PolicyNotRestored", "PolicyOffer", "PolicyOffered", "PolicyRestored"]

_MOST_PAYEES = 500


class PolicyOffered(Event, frozen=True):
    """The backups have the policies that this node had since `changed_ms`. `lines` say what they are."""

    name: str
    changed_ms: int
    lines: tuple[str, ...]

    def describe(self) -> str:
        """Return the policies with their date."""
        head = f"This seed phrase signed the policy that {self.name} had on {local_date(self.changed_ms)}:"
        return "\n".join((head, *(f"  {one_line(line)}" for line in self.lines)))


class PolicyRestored(Event, frozen=True):
    """A restored node has its policies again."""

    def describe(self) -> str:
        """Return what differs from before, and the next commands."""
        return (
            "Restored the policy, without its grants.\n"
            "Now run `assent run --background`, and then `assent clock confirm`, after which the budgets refill."
        )


class PolicyNotRestored(Event, frozen=True):
    """A restored node has no policy, for the reason `why`. `commands` set those that the backups have."""

    level = Level.WARNING
    why: str
    commands: tuple[str, ...] = ()

    def describe(self) -> str:
        """Return the reason, and how to set a policy."""
        lines = [f"This node has NO POLICY and refuses everything, because {self.why}."]
        if self.commands:
            lines.append(
                "Only the first policy takes effect at once. To set what the backup has, read it and run:"
            )
            lines += [f"  {command}" for command in self.commands]
        else:
            lines.append(
                "Recover it again into a new --datadir from a backup that has it, or run "
                "`assent policy set FILE` with your saved copy.\n"
                "A ready policy from `assent policy new` lacks your amounts, rescue address and payees."
            )
        return "\n".join(lines)


@dataclass
class PolicyOffer:
    """What the backups have of one node's policies. `wallets` has the restored wallets' names, by id."""

    entry: NodeEntry
    roster: Roster
    wallets: Mapping[bytes, str]
    notes: Mapping[bytes, DeviceNote]
    found: Restorable | None
    is_accepted: bool = False

    def decide(self, accepts: Callable[[], bool], at_ms: int, progress: Progress) -> list[Record]:
        """Show the policies and ask the owner. Return the records that set them, or none."""
        records = policy_records(self.found.policies, self.roster.network, at_ms) if self.found else []
        if self.found is None or not records:
            return []
        progress(PolicyOffered(self.entry.name, self.found.changed_ms, tuple(self._lines(self.found))))
        self.is_accepted = self.found.is_whole and accepts()
        return records if self.is_accepted else []

    def report(self, datadir: DataDir, progress: Progress) -> None:
        """Say whether the node has its policies. If not, write those of the backups into the data directory."""
        if self.is_accepted:
            progress(PolicyRestored())
            return
        policies = {} if self.found is None else self.found.policies
        # A wallet's own policy comes first, since a default one would make it wait if it is looser.
        places = sorted(policies, key=lambda wallet_id: wallet_id == NO_WALLET)
        commands = (self._written(datadir, wallet_id, policies[wallet_id]) for wallet_id in places)
        progress(PolicyNotRestored(self._why(), tuple(filter(None, commands))))

    def _why(self) -> str:
        if self.found is None:
            own = self.notes.get(self.entry.identity)
            if own is None:
                return (
                    "these backups have no policy that its seed phrase signed; if the sheet has ASSENT1/NOTES codes, "
                    "the scan lacks them"
                )
            return "its policy is not a ready one, and only a backup file that it wrote itself has that"
        if self.found.later_ms is not None:
            return (
                f"it had another policy on {local_date(self.found.later_ms)}, which these backups do not have"
            )
        if self.found.lacking:
            names = ", ".join(self.wallets.get(it, it.hex()[:16]) for it in self.found.lacking)
            return (
                f"wallet {names} had a policy of its own, which only a backup file that this node wrote has; set that "
                "first, with `assent policy set FILE --wallet NAME`"
            )
        return "you did not restore it (without a terminal, that takes --restore-policy)"

    def _written(self, datadir: DataDir, wallet_id: bytes, texts: Texts) -> str:
        """Write a policy that needs no other file, and return the command that sets it, or ""."""
        name = "" if wallet_id == NO_WALLET else self.wallets.get(wallet_id)
        if name is None or texts.base or texts.payees:
            return ""
        file = datadir.path / f"restored-policy{name and f'-{name}'}.yaml"
        write_private(file, texts.text.encode())
        return f"assent policy set {shlex.quote(str(file))}{name and f' --wallet {name}'}"

    def _lines(self, found: Restorable) -> Iterator[str]:
        peers = (note for key, note in self.notes.items() if key != self.entry.identity)
        others = rules_in_notes(peers, self.roster, built_in_policy_texts())
        for wallet_id, texts in found.policies.items():
            if wallet_id != NO_WALLET:
                yield f"for wallet {self.wallets.get(wallet_id, wallet_id.hex()[:16])}:"
            try:
                yield from self._described(texts, others if wallet_id == NO_WALLET else ())
            except ClusterError:
                yield "a policy that this release cannot read"

    def _described(self, texts: Texts, others: Sequence[Rules]) -> Iterator[str]:
        network, name = self.roster.network, self.entry.name
        choices = noted_policy(profile_of(texts, "the policy"))
        ready = recognised(choices.digest, name, [choices], self.roster, built_in_policy_texts())
        rules = Rules.of(name, choices, ready)
        kind = rules.kind
        yield f"policy:  {f'the ready policy `{kind}`' if kind else 'your own'}, digest {choices.digest.hex()[:16]}"
        if choices.signer and len(choices.amounts) == 2:
            small, larger = map(sats, choices.amounts)
            yield f"tiers:   small up to {small}, larger up to {larger}, and above that {choices.signer} signs"
        yield from (f"amount:  {amount}" for amount in rules.changed)
        rescue = ", ".join(address_of(script, network) for script in choices.rescue)
        yield f"rescue:  {rescue or 'NO address'}"
        payees = payee_names(choices.payees, network)
        if len(payees) > _MOST_PAYEES or not payees:
            yield f"payees:  {listed(payees) or 'none'}"
        else:
            yield from (f"payee:   {payee}" for payee in payees)
        for departure in departures(rules, self.entry.role, others, network):
            yield f"note:    it {departure.text}"
