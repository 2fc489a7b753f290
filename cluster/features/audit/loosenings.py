"""The part of audit rule N6 that concerns a node's own policy: a looser one needs the consents that the old one names.

Others sign those consents. The cooldown is not checked, since only the node itself times it.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass

from cluster.features.audit.payees import with_amounts
from cluster.features.audit.record_logs import Entry
from cluster.features.audit.recoveries import OF_A_RUN
from cluster.features.audit.run import Run
from cluster.features.audit.standing import Standing
from cluster.io.settings.carried_edits import with_edits
from cluster.io.settings.files import profile_of_texts
from cluster.io.settings.payees import with_payee
from cluster.protocol.board.payee_dossier import Dossier
from cluster.protocol.board.statements import check_signed, parse
from cluster.protocol.inputs.proposed_payees import list_item
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.codec import BadMessage, decode
from cluster.protocol.records.board import StatementKept
from cluster.protocol.records.changes import ChangeListsProposed, ChangeProposed, ConsentRecord
from cluster.protocol.records.journal import PolicyListsRecord, PolicyRecord, WalletRecord
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.requests.changes.carried_changes import carried
from cluster.protocol.requests.changes.payee_proposals import Action
from cluster.protocol.requests.changes.policy_changes import Terms, missing_consents, rule_of
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.charter import Charter
from policy.comparing.diff import Direction, compare
from policy.profile.later_nodes import with_later_roles
from policy.profile.profile import Profile


@dataclass(frozen=True, slots=True)
class _Proposed:
    """A change that was proposed while the policy `old` was active."""

    terms: Terms
    old: PolicyRecord | None
    record: ChangeProposed

    def digest_over(self, active: PolicyRecord) -> bytes | None:
        """Return the digest to which the change leads if it is carried over the policy `active`, or None."""
        if self.old is None:
            return None
        records = self.old, self.record, active
        with_files = (it for it in records if isinstance(it, PolicyListsRecord | ChangeListsProposed))
        payees = tuple({digest: data for record in with_files for digest, data in record.payees}.items())

        def read(text: str, base: str) -> Profile:
            return profile_of_texts(text, base, payees)

        old, proposed, present = ((record.text, record.base) for record in records)
        if (merged := carried(old, proposed, present, read, with_edits)) is None:
            return None
        # The consents sign the digests. The texts in the log are only the node's claim.
        is_signed = (read(*old).digest, read(*proposed).digest) == (self.terms.base_digest, self.terms.digest)
        return read(*merged).digest if is_signed else None


class Loosenings:
    """Follows the policies in one node's log, with its proposed changes and their consents."""

    def __init__(self, run: Run, standing: Standing) -> None:
        self._run, self._standing, self._me = run, standing, standing.roster_store.me
        self._policies: dict[bytes, PolicyRecord] = {}
        self._proposed: dict[bytes, _Proposed] = {}
        self._agreed: dict[bytes, set[bytes]] = {}
        self._used: set[bytes] = set()
        self._has_run = False
        self._made: dict[bytes, Entry] = {}

    def fault(self, entry: Entry, applied: Dossier | None) -> str:
        """Take the next record, and return what is wrong with it, or "".

        `applied` is the proposal to all nodes that the node has just reported as applied, if any.
        """
        match body := entry.body:
            case ChangeProposed():
                active = self._policies.get(entry.wallet_id) or self._policies.get(NO_WALLET)
                self._proposed[entry.wallet_id] = _Proposed(
                    Terms.of(entry.wallet_id, self._me, body), active, body
                )
            case StatementKept():
                self._add_consent(body)
            case ConsentRecord():
                self._add_old_consent(body)
            case WalletRecord():
                self._made.setdefault(entry.wallet_id, entry)
            case PolicyRecord():
                old = self._policies.get(entry.wallet_id) or self._policies.get(NO_WALLET)
                self._policies[entry.wallet_id] = body
                # Joining and recovering store a node's first policies, of which a wallet's may be the looser one.
                if old is not None and self._has_run and not self._starts_channel_wallet(entry, old, body):
                    return self._change_fault(old, body, entry.wallet_id, applied)
            case _:
                self._has_run |= isinstance(body, OF_A_RUN)
        return ""

    def _starts_channel_wallet(self, entry: Entry, old: PolicyRecord, new: PolicyRecord) -> bool:
        """Return True for the policy that a node stores with a new channel wallet if its own has no `channels`.

        It needs no consents, because the owner approved it with the wallet, which has no address yet. Its other
        rules differ between releases, but it has always kept the consents that a change needs.
        """
        made = self._made.get(entry.wallet_id)
        if made is None or made.height + 1 != entry.height:
            return False
        assert isinstance(made.body, WalletRecord)
        try:
            charter = decode(made.body.charter, Charter)
        except ValueError:
            return False
        is_maker = charter.wallet_id == entry.wallet_id and charter.participant(self._me) is not None
        own, first = self._run.profile(old), self._run.profile(new)
        if not is_maker or not is_channel_wallet(charter) or own is None or first is None:
            return False
        before, after = rule_of(own), rule_of(first)
        keeps_consents = set(before.nodes) <= set(after.nodes) and after.people.within(before.people)
        return keeps_consents and not own.channel_rules

    def _add_consent(self, record: StatementKept) -> None:
        with suppress(BadMessage):  # it then counts for nothing
            statement, _ = parse(record.signed)
            if (
                statement.kind is StatementKind.CONSENT
                and statement.cluster_id == self._run.roster.cluster_id
            ):
                check_signed(record.signed, statement)
                self._agreed.setdefault(statement.subject, set()).add(statement.author)

    def _add_old_consent(self, record: ConsentRecord) -> None:
        from assent_migrations.policy_messages import consent_in

        if (consent := consent_in(record, self._run.roster, self._me)) is not None:
            change_id, who = consent
            self._agreed.setdefault(change_id, set()).add(who)

    def _change_fault(
        self, before: PolicyRecord, after: PolicyRecord, wallet_id: bytes, applied: Dossier | None
    ) -> str:
        old, new = self._run.profile(before), self._run.profile(after)
        if old is None or new is None:
            return ""  # N4 reports it
        agreed = {self._me} | self._consents(before, old, new, wallet_id)
        lacking = next(missing_consents(rule_of(old), self._standing.roster_store.roster, agreed), "")
        if not lacking or not self._is_looser(_with_proposal(before, old, applied), new):
            return ""
        return f"loosened its policy without the consents that the old one asks for: {lacking}"

    def _consents(self, before: PolicyRecord, old: Profile, new: Profile, wallet_id: bytes) -> set[bytes]:
        """Return who has consented to exactly this change. Each change can be used once."""
        if (proposed := self._proposed.get(wallet_id)) is None:
            return set()
        terms = proposed.terms
        is_as_proposed = (terms.base_digest, terms.digest) == (old.digest, new.digest)
        if not is_as_proposed and proposed.digest_over(before) != new.digest:
            return set()
        agreed = () if terms.id in self._used else self._agreed.get(terms.id, ())
        self._used.add(terms.id)
        return {who for who in agreed if self._standing.counts(who, wallet_id)}

    def _is_looser(self, old: Profile, new: Profile) -> bool:
        roles = self._standing.roster_store.roster.later_roles
        old, new = with_later_roles(old, roles), with_later_roles(new, roles)
        if old.digest == new.digest or compare(old, new).direction not in {Direction.LOOSER, Direction.BOTH}:
            return False
        from assent_migrations.loosenings import was_tighter_before_proofs

        return not was_tighter_before_proofs(old, new)


def _with_proposal(record: PolicyRecord, profile: Profile, applied: Dossier | None) -> Profile:
    """Return a policy with a proposal's payee or amounts, or unchanged if they do not fit it."""
    text, base = record.text, record.base
    if applied is None or applied.kind is Action.REMOVE:
        return profile
    try:
        if applied.kind is Action.AMOUNTS:
            text, base = with_amounts(applied, record)
        else:
            text = _with_payees(text, profile, applied.addresses)
            base = base if profile.base is None else _with_payees(base, profile.base, applied.addresses)
        return profile_of_texts(text, base, record.payees if isinstance(record, PolicyListsRecord) else ())
    except ValueError:
        return profile


def _with_payees(text: str, profile: Profile, addresses: Iterable[str]) -> str:
    name = profile.change.payees
    for address in addresses if name in profile.lists else ():
        text = with_payee(text, name, list_item(address))
    return text
