"""Learns which payees the nodes list or have removed, and refuses a name that does not fit that.

A name counts once t of the wallet's nodes have signed that its payee is in force. It becomes the label of its address,
but never replaces a label, and never joins one that another payee has, since people pay by label. A label on a
receiving address names no payee.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from typing import NamedTuple

from assent._client.events import Named
from assent._client.parsing.named_payees import removed_name
from assent._client.payment_state.database.contacts import Contacts
from assent._client.session import ClientSession
from assent.node import Node
from cluster.admin.control.payee_requests import GetPayeeNames
from cluster.devices.client import Client
from cluster.errors import AuthenticationError, ClusterError, PeerError, UsageError
from cluster.io.storage.datadir import DataDir
from cluster.process.device_connection import now
from cluster.protocol.board.payee_book import PayeeBook
from cluster.protocol.board.payee_names import added_names, removed_addresses
from cluster.protocol.inputs.likeness import name_looks
from cluster.protocol.inputs.proposed_payees import check_name
from cluster.protocol.inputs.text import name_key
from cluster.protocol.wallets.charter import Charter
from policy.profile.named_wallets import WALLET
from policy.profile.wording import shown
from taproot import Network, script_to_address

__all__ = [
    "Claim",
    "ask_own_node",
    "check_at_cluster",
    "check_claims",
    "claims_of",
    "labelled",
    "learn_from_cluster",
    "learn_from_own_node",
    "with_learned_names",
]


class Claim(NamedTuple):
    """The name that a payment gives an address. With `is_typed`, the address was found by that name."""

    name: str
    address: str
    has_moved: bool = False
    is_typed: bool = False


WhyNot = Callable[[str], str]
"""Says why the proposal of a payee with some name cannot be paid by it. It returns "" if there is none."""

_LOOK_S = 10.0
_OWN_NODE_S = 3.0


def with_learned_names[T](
    read: Callable[[], T], typed: Sequence[str], labels: Contacts, *sources: Callable[[], WhyNot | None]
) -> T:
    """Return `read()`. While a name in `typed` is no payee's, learn from the next source, and read again."""
    reasons: list[WhyNot | None] = []
    for learn in sources:
        try:
            return read()
        except UsageError as error:
            is_about_name = error.code in ("unknown-payee", "ambiguous-payee", "invalid-address")
            if not is_about_name or not any(_is_unknown_name(text, labels) for text in typed):
                raise
        with suppress(PeerError, UsageError):  # no coordinator, or no passphrase; the name's error says more
            reasons.insert(0, learn())
    try:
        return read()
    except UsageError as error:
        unknown = [text for text in typed if _is_unknown_name(text, labels)]
        said = (why_not(text) for text in unknown for why_not in reasons if why_not)
        if error.code == "unknown-payee" and (reason := next(filter(None, said), "")):
            raise UsageError(reason, code="unknown-payee") from None
        raise


def _is_unknown_name(text: str, labels: Contacts) -> bool:
    try:
        check_name(text)
    except ValueError:
        return False
    return bool(text) and all(map(labels.is_own, labels.addresses_named(text)))


def ask_own_node(datadir: DataDir, charter: Charter, labels: Contacts) -> bool:
    """Store which payees this device's node lists or has removed, and return False if none answers."""
    try:
        listing = _own_node(datadir)._call(GetPayeeNames(charter.name), _OWN_NODE_S)
    except ClusterError:
        return False
    labels.store_listing(listing.names, listing.removed)
    return True


def learn_from_own_node(datadir: DataDir, charter: Charter, labels: Contacts) -> WhyNot:
    """Label the payees that the node on this device knows, if one runs. That needs no passphrase."""
    if ask_own_node(datadir, charter, labels):
        with suppress(ClusterError):
            _store(_listed(labels), labels)
    return lambda name: _why_not_at_own_node(datadir, charter, name)


def learn_from_cluster(client: ClientSession, charter: Charter, labels: Contacts) -> WhyNot:
    """Fetch the names from a coordinator, and label their payees. Raise PeerError if none can be reached."""
    device = _fetch(client, charter, labels)
    _store(_listed(labels), labels)
    from cluster.admin.policy.late_replies import why_unnamed  # imported late: most names are known

    return lambda name: why_unnamed(PayeeBook(device.board), name, charter, device.roster, now().wall_ms)


def labelled(labels: Contacts, typed: Sequence[str]) -> list[Claim]:
    """Return each label in `typed` with its address."""
    return [Claim(text, address, is_typed=True) for text in typed for address in labels.addresses_named(text)]


def claims_of(payment: Named, network: Network, typed: Collection[bytes] = ()) -> list[Claim]:
    """Return the names in a payment. `typed` has the scripts that were found by their names."""
    moved = set(payment.new_addresses)
    return [
        Claim(it.name, script_to_address(it.script, network) or "", it.script in moved, it.script in typed)
        for it in payment.outputs
        if it.name and not it.name.startswith(WALLET)
    ]


def check_at_cluster(
    client: ClientSession,
    charter: Charter,
    labels: Contacts,
    claims: Sequence[Claim],
    *,
    is_local: bool = True,
) -> None:
    """Fetch the names, and `check_claims`. Without a coordinator this passes, as a payment may be stored meanwhile."""
    if claims:
        with suppress(AuthenticationError, PeerError):
            _fetch(client, charter, labels)
            check_claims(claims, labels, is_local=is_local)


def check_claims(claims: Sequence[Claim], labels: Contacts, *, is_local: bool = True) -> None:
    """Raise UsageError for a listed payee's name on another address, or for a removed payee that is paid by name.

    Call this only when the stored names are fresh. `is_local` is False if the error goes to another device.
    """
    names = _listed(labels) if claims else {}
    addresses = {name_looks(name): address for address, name in names.items()}
    for name, paid, has_moved, is_typed in claims:
        if is_typed and labels.is_removed(paid):
            raise removed_name(name)
        listed = addresses.get(name_looks(name))
        if listed is None or has_moved or labels.is_own(paid):
            continue
        if name_looks(names.get(paid, "")) != name_looks(name):
            can_clear = is_local and paid in labels.addresses_named(name)
            raise _name_taken(names[listed], listed, shown(paid, 100), can_clear=can_clear)


def _name_taken(name: str, listed: str, paid: str, *, can_clear: bool) -> UsageError:
    # A hostile coordinator can show outdated reports, so the error must not vouch for the listed address.
    advice = f', and run `assent label {paid} ""` if it is the listed one' if can_clear else ""
    error = UsageError(
        f"the listed payee {shown(name, 100)} has {listed}, not {paid}; ask the payee which is right{advice}",
        code="payee-name-taken",
    )
    error.facts["listed_name"] = name
    return error


def _own_node(datadir: DataDir) -> Node:
    device = DataDir(datadir.root.parent, datadir.network)
    return Node(device if device.beside("client").path == datadir.path else datadir)


def _why_not_at_own_node(datadir: DataDir, charter: Charter, name: str) -> str:
    with suppress(ClusterError):
        return _own_node(datadir).why_unnamed(name, charter.name)
    return ""


def _fetch(client: ClientSession, charter: Charter, labels: Contacts) -> Client:
    with client.line() as connection:
        device = connection.client
        connection.wait(lambda: device.has_proposals, _LOOK_S)
    labels.store_listing(added_names(device.board, charter), removed_addresses(device.board, charter))
    return device


def _listed(labels: Contacts) -> dict[str, str]:
    return {address: name for address, name in labels.listing().items() if name}


def _store(names: Mapping[str, str], labels: Contacts) -> None:
    known = labels.of("addr")
    wanted = {name_key(name) for name in names.values()}
    equal = ((address, name_key(label)) for address, label in known.items() if name_key(label) in wanted)
    taken = {
        label for address, label in equal if not labels.is_own(address) and not labels.is_removed(address)
    }
    for address, name in names.items():
        if not known.get(address) and name_key(name) not in taken:
            labels.put("addr", address, name)
