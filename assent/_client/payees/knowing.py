"""Gathers a client's `Knowledge`, and says with it whom a draft or an earlier payment pays."""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from assent._client.events import Named
from assent._client.payees.history import PaidPayees
from assent._client.payment_state.database.contacts import Contacts
from assent._client.payment_state.ledger import Ledger
from assent._client.syncing.state import SyncedWallet
from cluster.errors import ClusterError
from cluster.protocol.messages.spending.payee_facts import PayeeStatus
from cluster.protocol.payees.knowledge import NO_HISTORY, Knowledge, NameTable
from cluster.protocol.payees.our_wallets import our_wallets
from cluster.protocol.payees.recognising import Paid, paid_in, who_is_paid
from cluster.protocol.payees.shown import Payment, payments_shown
from cluster.protocol.requests.subject import Subject
from cluster.protocol.wallets.wallet import Wallet
from policy.profile.named_wallets import WALLET
from taproot import Network, Spend, address_to_script

__all__ = ["KnownNames", "knowledge_from", "payees_in", "payees_of_draft", "payees_of_subject", "wallets_of"]

_OWN_NODE_S = 3.0


def wallets_of(ledger: Ledger) -> list[Wallet]:
    """Return the client's wallets that are ours. Call this outside `reading`."""
    if ledger.party is None:
        return []
    finished = [entry.wallet for entry in ledger.client_wallets().wallets.values() if entry.wallet]
    suspended = frozenset[bytes]()
    if len(finished) > 1:
        from assent._client.members.roster_stores import barred_parties  # most clients have one wallet

        with suppress(ClusterError):
            suspended = barred_parties(ledger.party.datadir, _OWN_NODE_S)
    return our_wallets(finished, ledger.party.need_roster(), suspended)


def knowledge_from(contacts: Contacts, wallets: Sequence[Wallet], network: Network) -> Knowledge:
    """Return what a device knows without its payments."""
    listed, removed = dict[bytes, str](), set[bytes]()
    for address, name in contacts.listing().items():
        with suppress(ValueError):  # nodes may have signed anything
            script = address_to_script(address, network)
            if name is None:
                removed.add(script)
            else:
                listed[script] = name
    return Knowledge(
        network=network,
        wallets=wallets,
        removed=removed,
        listed=NameTable(listed, network),
        contacts=contacts,
        history=NO_HISTORY,
    )


def _knowledge(wallet: SyncedWallet) -> Knowledge:
    # `known.wallet` has its scripts cached.
    others = [it for it in wallets_of(wallet.ledger) if it.wallet_id != wallet.ledger.wallet_id]
    return knowledge_from(wallet.labels, [wallet.known.wallet, *others], wallet.book.wallet.network)


def payees_of_draft(
    wallet: SyncedWallet, spend: Spend, payment: Named | None, payment_id: bytes
) -> tuple[Payment, ...]:
    """Return whom a draft pays, by what the client knows apart from the payment with this id."""
    history = PaidPayees.of(wallet.book, payment_id)
    return payees_in(spend, payment, replace(_knowledge(wallet), history=history))


def payees_of_subject(wallet: SyncedWallet, draft: Subject, payment_id: bytes) -> tuple[Payment, ...]:
    """Act as `payees_of_draft` for each of `paid_in`, with the names that a request would carry."""
    knowledge = replace(_knowledge(wallet), history=PaidPayees.of(wallet.book, payment_id))
    outputs = paid_in(draft.spend, draft.names)
    return tuple(payments_shown(outputs, who_is_paid(outputs, knowledge), draft.spend.network))


def payees_in(spend: Spend, payment: Named | None, knowledge: Knowledge) -> tuple[Payment, ...]:
    """Return whom a spend pays on chain, in the order of its outputs. The names in `payment` are only claims."""
    names = defaultdict[bytes, deque[str]](deque)  # several payees may share an address
    for output in payment.outputs if payment else ():
        names[output.script].append(output.name)
    moved = set(payment.new_addresses if payment else ())
    outputs = [
        paid._replace(
            claim=_claim(names[paid.payee].popleft(), paid.payee, knowledge), has_moved=paid.payee in moved
        )
        if names[paid.payee]
        else paid
        for paid in paid_in(spend, ())
        if spend.outputs[paid.output].swap is None
    ]
    return tuple(payments_shown(outputs, who_is_paid(outputs, knowledge), spend.network))


def _claim(name: str, payee: bytes, knowledge: Knowledge) -> str:
    """Return a name as a claim, unless it is `wallet:NAME` on an address of that wallet."""
    named = (wallet for wallet in knowledge.wallets if name == WALLET + wallet.charter.name)
    return "" if any(wallet.public.find_own(payee) for wallet in named) else name


class KnownNames:
    """Says what a client calls the payees of its earlier payments today. Make one outside `reading`."""

    def __init__(self, wallet: SyncedWallet) -> None:
        knowledge = _knowledge(wallet)
        # What an address resembles is a warning before a payment, and would cost a search for each row.
        self._knowledge = replace(knowledge, contacts=_Unsearched(wallet.labels))
        # Searching a wallet derives 2,000 addresses, and this one's are in the database.
        self._of_others = replace(self._knowledge, wallets=knowledge.wallets[1:])
        self._book = wallet.book
        self.version = wallet.labels.listing(), [it.wallet_id for it in knowledge.wallets]
        """It changes whenever an answer does for another reason than a label."""

    def of(self, script: bytes) -> tuple[PayeeStatus | None, str]:
        """Return whether a payee is ours, listed, removed or a contact, and the name that it is known by."""
        is_watched = self._book.rows("SELECT 1 FROM script WHERE script = ?", script)
        [known] = who_is_paid([Paid(script, 0)], self._knowledge if is_watched else self._of_others)
        is_known = known.status not in (PayeeStatus.NEW, PayeeStatus.LOOK_ALIKE)
        return known.status if is_known else None, known.name


class _Unsearched(NameTable):
    def __init__(self, contacts: Contacts) -> None:
        super().__init__({}, Network.MAINNET)
        self._contacts = contacts

    def name_of(self, payee: bytes) -> str | None:
        return self._contacts.name_of(payee)
