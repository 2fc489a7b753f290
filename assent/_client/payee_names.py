"""Learn the names of the payees that a proposal has added, as labels of their addresses.

A name counts once t of the wallet's nodes have signed that its payee is in force. It never replaces a label, and
never joins one that another payee has, since people pay by label. A label on a receiving address names no payee.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import TypeVar

from assent._client.session import ClientSession
from assent.node import Node
from cluster.admin.late_replies import why_unnamed
from cluster.errors import ClusterError, PeerError, UsageError
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.labels import Labels
from cluster.process.device_connection import now
from cluster.protocol.inputs.proposed_payees import check_name
from cluster.protocol.wallets.charter import Charter
from policy.profile.wording import shown

__all__ = ["check_names", "learn_from_cluster", "learn_from_own_node", "with_learned_names"]

T = TypeVar("T")

WhyNot = Callable[[str], str]
"""Says why the proposal of a payee with some name cannot be paid by it. It returns "" if there is none."""

_LOOK_S = 10.0


def with_learned_names(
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


def check_names(datadir: DataDir, charter: Charter, labels: Labels, typed: Sequence[str]) -> None:
    """Raise UsageError if a label in `typed` pays another address than the payee of that name, as this device's node
    knows it. A supplier may have changed its address because the old one was lost or stolen.
    """
    labelled = [(text, it) for text in typed for it in labels.addresses_named(text) if not labels.is_own(it)]
    names = _names_at_own_node(datadir, charter) if labelled else {}
    for text, old in labelled:
        added = [address for address, name in names.items() if name.casefold() == text.casefold()]
        if added and old not in added:
            raise UsageError(
                f"the nodes' payee {text} has the address {added[0]}, but this device gives that name to "
                f'{shown(old, 100)}; if the payee has moved, run `assent label {shown(old, 100)} ""` and pay again',
                code="ambiguous-payee",
            )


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
    """Fetch the proposals from a coordinator, and label their payees. Raise PeerError if none can be reached."""
    with client.line() as connection:
        device = connection.client
        connection.send(device.refresh_payees(now(), os.urandom(32)))
        connection.wait(lambda: device.payees.is_loaded(device.coordinator), _LOOK_S)
    _store(device.payees.book.added_names(charter), labels)
    return lambda name: why_unnamed(device.payees.book, name, charter, device.roster, now().wall_ms)


def _store(names: Mapping[str, str], labels: Labels) -> None:
    known = labels.of("addr")
    wanted = {name.casefold() for name in names.values()}
    equal = ((address, label.casefold()) for address, label in known.items() if label.casefold() in wanted)
    taken = {label for address, label in equal if not labels.is_own(address)}
    for address, name in names.items():
        if not known.get(address) and name.casefold() not in taken:
            labels.put("addr", address, name)
