"""Learn the names of the payees that a proposal has added, as labels of their addresses.

A name counts once t of the wallet's nodes have signed that its payee is in force. It never replaces a label, and
never joins one that another payee has, since people pay by label. A label on a receiving address names no payee.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress

from assent._client.payments.order import Order
from assent._client.session import ClientSession
from assent.node import Node
from cluster.devices.client import Client
from cluster.errors import AuthenticationError, ClusterError, PeerError, UsageError
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.labels import Labels
from cluster.process.device_connection import now
from cluster.protocol.board.payee_book import PayeeBook
from cluster.protocol.board.payee_names import added_names
from cluster.protocol.inputs.likeness import name_looks
from cluster.protocol.inputs.proposed_payees import check_name
from cluster.protocol.inputs.text import name_key
from cluster.protocol.records.payments import PaymentRecord
from cluster.protocol.wallets.charter import Charter
from policy.profile.wording import shown
from taproot import Network, script_to_address

__all__ = [
    "check_at_cluster",
    "check_at_own_node",
    "claimed",
    "labelled",
    "learn_from_cluster",
    "learn_from_own_node",
    "with_learned_names",
]


WhyNot = Callable[[str], str]
"""Says why the proposal of a payee with some name cannot be paid by it. It returns "" if there is none."""

_LOOK_S = 10.0


def with_learned_names[T](
    read: Callable[[], T], typed: Sequence[str], labels: Labels, *sources: Callable[[], WhyNot | None]
) -> T:
    """Return `read()`. While a name in `typed` is no payee's, learn from the next source, and read again."""
    reasons: list[WhyNot | None] = []
    for learn in sources:
        try:
            found = read()
            if not any(labels.is_own(address) for text in typed for address in labels.addresses_named(text)):
                return found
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


def _is_unknown_name(text: str, labels: Labels) -> bool:
    try:
        check_name(text)
    except ValueError:
        return False
    return bool(text) and all(map(labels.is_own, labels.addresses_named(text)))


def learn_from_own_node(datadir: DataDir, charter: Charter, labels: Labels) -> WhyNot:
    """Label the payees that the node on this device knows, if one runs. That needs no passphrase."""
    with suppress(ClusterError):
        _store(_names_at_own_node(datadir, charter), labels)
    return lambda name: _why_not_at_own_node(datadir, charter, name)


def labelled(labels: Labels, typed: Sequence[str]) -> list[tuple[str, str]]:
    """Return each label in `typed` with its address."""
    return [(text, address) for text in typed for address in labels.addresses_named(text)]


def claimed(payment: Order | PaymentRecord, network: Network) -> list[tuple[str, str]]:
    """Return the name and the address of each named payee, unless the requester says that its address is new."""
    moved = set(payment.new_addresses)
    named = (output for output in payment.outputs if output.name and output.script not in moved)
    return [(output.name, script_to_address(output.script, network) or "") for output in named]


def check_at_own_node(
    datadir: DataDir,
    charter: Charter,
    labels: Labels,
    named: Sequence[tuple[str, str]],
    *,
    is_local: bool = True,
) -> None:
    """Act as `check_at_cluster`, but ask this device's node, which needs no passphrase."""
    if named:
        _check(named, _names_at_own_node(datadir, charter), labels, is_local=is_local)


def check_at_cluster(
    client: ClientSession,
    charter: Charter,
    labels: Labels,
    named: Sequence[tuple[str, str]],
    *,
    is_local: bool = True,
) -> None:
    """Raise UsageError for a name and an address if t nodes have signed that the name is another address's.

    A supplier may have changed its address because the old one was lost or stolen. Without a coordinator this passes,
    as a payment may be stored meanwhile. `is_local` is False if the error goes to another device.
    """
    if named:
        with suppress(AuthenticationError, PeerError):
            _check(named, added_names(_fetch(client).board, charter), labels, is_local=is_local)


def _check(
    named: Sequence[tuple[str, str]], names: Mapping[str, str], labels: Labels, *, is_local: bool
) -> None:
    addresses = {name_looks(name): address for address, name in names.items()}
    for name, paid in named:
        listed = addresses.get(name_looks(name))
        if listed is None or name_looks(names.get(paid, "")) == name_looks(name) or labels.is_own(paid):
            continue
        # A hostile coordinator can show outdated reports, so the error must not vouch for the other address.
        advice = "ask the payee which is right"
        if is_local and paid in labels.addresses_named(name):
            advice += f', and run `assent label {shown(paid, 100)} ""` if it is the listed one'
        error = UsageError(
            f"the listed payee {shown(names[listed], 100)} has {listed}, not {shown(paid, 100)}; {advice}",
            code="payee-name-taken",
        )
        error.facts["listed_name"] = names[listed]
        raise error


def _own_node(datadir: DataDir) -> Node:
    device = DataDir(datadir.root.parent, datadir.network)
    return Node(device if device.beside("client").path == datadir.path else datadir)


def _names_at_own_node(datadir: DataDir, charter: Charter) -> Mapping[str, str]:
    with suppress(ClusterError):
        return _own_node(datadir).payee_names(charter.name)
    return {}


def _why_not_at_own_node(datadir: DataDir, charter: Charter, name: str) -> str:
    with suppress(ClusterError):
        return _own_node(datadir).why_unnamed(name, charter.name)
    return ""


def learn_from_cluster(client: ClientSession, charter: Charter, labels: Labels) -> WhyNot:
    """Fetch the names from a coordinator, and label their payees. Raise PeerError if none can be reached."""
    device = _fetch(client)
    _store(added_names(device.board, charter), labels)
    from cluster.admin.late_replies import why_unnamed  # imported late: most names are known

    return lambda name: why_unnamed(PayeeBook(device.board), name, charter, device.roster, now().wall_ms)


def _fetch(client: ClientSession) -> Client:
    with client.line() as connection:
        device = connection.client
        connection.wait(lambda: device.has_proposals, _LOOK_S)
    return device


def _store(names: Mapping[str, str], labels: Labels) -> None:
    known = labels.of("addr")
    wanted = {name_key(name) for name in names.values()}
    equal = ((address, name_key(label)) for address, label in known.items() if name_key(label) in wanted)
    taken = {label for address, label in equal if not labels.is_own(address)}
    for address, name in names.items():
        if not known.get(address) and name_key(name) not in taken:
            labels.put("addr", address, name)
