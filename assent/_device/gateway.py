"""From what config.yaml says of a door to an open one; loaded only where one is wanted."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from urllib.parse import urlsplit

from assent._device.page_files import page_folder
from cluster.errors import ConfigError, StateError, Waiting
from cluster.gateway.address import DoorPlace
from cluster.gateway.page import Page
from cluster.gateway.parcels import Parcels
from cluster.gateway.phones import Phones
from cluster.gateway.push import Push
from cluster.gateway.push_notifier import Bell
from cluster.gateway.server import Tls
from cluster.process.control_socket import control_call
from cluster.process.gateway_config import TRYING, DoorConfig, listening
from cluster.process.party import Party
from cluster.process.serving_coordinator import Beside
from cluster.storage.datadir import DataDir

__all__ = ["door_place", "open_phones"]

PUSH_FILE = "push.json"


def door_place(door: DoorConfig, network: str) -> DoorPlace:
    """Everything that the section names, read; ConfigError or UsageError says what is wrong."""
    door.check()
    if door.serves_page and network not in TRYING:
        raise ConfigError(
            f"on {network} no door serves the page: who breaks in there would have the phone's share too. "
            "`assent phone publish DIR` writes it for a web host"
        )
    host, port = listening(door.listen)
    return DoorPlace(
        host,
        port,
        tls=None if door.certificate is None or door.key is None else Tls(door.certificate, door.key),
        origins=door.allowed,
        page=Page(page_folder()) if door.serves_page else None,
    )


@contextmanager
def open_phones(door: DoorConfig | None, party: Party, trouble: Callable[[str], None]) -> Iterator[Beside]:
    """What a coordinator has beside its ordinary line, while the block runs: a door, if one is named, and a bell."""
    roster = party.need_roster()
    names = {peer.identity: peer.name for peer in (*roster.nodes, *roster.clients, *roster.people)}
    with ExitStack() as stack:
        push, phones = None, None
        if door is not None:
            place = door_place(door, roster.network)
            push = Push(party.place.path / PUSH_FILE, _contact(door.page_url), door.push_services)
            parcels, errand = Parcels(party.place.path), partial(_errand, party.place)
            phones = stack.enter_context(Phones(place, party.part.identity, names, push, parcels, errand))
        bell = Bell(names, tell=party.config.tell, push=push, on_trouble=trouble)
        stack.callback(bell.close)
        yield Beside(phones, bell.attend)


def _errand(coordinator: DataDir, question: bytes) -> bytes:
    """Take a phone's question to the client beside this coordinator."""
    client = DataDir(coordinator.root.parent, coordinator.network).beside("client")
    try:
        return bytes.fromhex(
            str(control_call(client.control_socket, {"errand": question.hex()}, 50)["answer"])
        )
    except StateError:
        raise StateError("its wallet does not answer phones: start it with `assent run`") from None
    except Waiting:
        raise Waiting("its wallet still reads the chain: try again in a while") from None


def _contact(page: str) -> str:
    """Whom a push service may ask if we are a nuisance: the page's own host says who that is."""
    host = urlsplit(page).hostname or ""
    return f"https://{host}" if page.startswith("https:") else "https://localhost"
