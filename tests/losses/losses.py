"""What an owner can lose, and the pages that help. Each story ends with all coins at another address of the owner's."""

from __future__ import annotations

import shutil
import time
from collections.abc import Callable
from dataclasses import dataclass

from losses.clusters import BOARDS
from losses.kinds import MINE, NODES, Kind
from losses.operator import RESCUE, Operator
from losses.page import part, policy, steps

from assent.demo.local_cluster import COORDINATOR

BACK_UP = "back-up"
DISK = "restore-a-device"
DEVICE = "Restore a client or an approver"
CANNOT_BE_DRILLED = 6
"""How `assent drill` ends where somebody who is not a node signs in every quorum."""
NOTHING_TO_END = 3
"""How `assent quarantine end` ends where other nodes have vouched meanwhile."""
WAITS = 5
"""How `assent policy set` ends where the new policy is looser."""


def disk(desk: Operator, name: str) -> None:
    """A node's disk dies."""
    other = next(one for one in desk.kind.members if one != name)
    desk.starts(COORDINATOR, *NODES)
    desk.loses(name)
    drill, _ = steps(BACK_UP, "Run a drill", 2)
    desk.types(drill, desk.client, 6)
    desk.follow(BACK_UP, "Check what a theft", desk.client, phone=name)
    desk.follow(DISK, "1. Get a copy", other)
    desk.follow(DISK, "2. Restore the node", name, phone=name)
    desk.follow(DISK, "3. Start it", "", "", "", "", name, name, "", phone=name)
    desk.settles()
    [drill] = part(DISK, "4. Check that it signs", 1)
    desk.types(drill, desk.client, CANNOT_BE_DRILLED if desk.kind.cosigned else 0)
    desk.pays()


def node_for_good(desk: Operator, name: str) -> None:
    """A node is gone, and so are its words; a thief may have them."""
    desk.starts(COORDINATOR, *NODES)
    desk.loses(name, words=True)
    desk.follow(BACK_UP, "Check what a theft", desk.client, phone=name)
    if not is_todays(desk.kind):  # its policies have no rescue
        desk.pays()
        return
    left = next(one for one in desk.kind.members if one != name)
    desk.follow(RESCUE, "1. Freeze the wallet", left)
    desk.follow(RESCUE, "2. Suspend the device", left, phone=name)
    desk.lists_coins()
    desk.follow(RESCUE, "Without a chain backend", desk.client, "")
    desk.answered()
    desk.moved()


def client(desk: Operator, _: str) -> None:
    """The only device that asks."""
    desk.starts(COORDINATOR, *NODES)
    desk.loses(desk.client)
    desk.follow(DISK, DEVICE, "", desk.client, desk.client, "", desk.client)
    desk.pays()


def client_for_good(desk: Operator, _: str) -> None:
    """The client that made the wallet, and its words; the roster has another one."""
    desk.starts(COORDINATOR, *NODES)
    desk.loses(desk.client, words=True)
    desk.client = "tablet"
    desk.follow(DISK, DEVICE, "", "", desk.client, "", "")
    desk.pays()


def person(desk: Operator, _: str) -> None:
    """The device of a person without whom nothing is paid."""
    desk.starts(COORDINATOR, *NODES)
    desk.loses("ann")
    desk.follow(DISK, DEVICE, "ann", "", "", "", "")
    desk.place = BOARDS
    desk.pays("ann")


def coordinator(desk: Operator, _: str) -> None:
    """The only coordinator."""
    desk.starts(COORDINATOR, *NODES)
    desk.loses(COORDINATOR)
    desk.follow(DISK, "Restore a coordinator", "", COORDINATOR, COORDINATOR)
    desk.pays()


def coordinator_for_good(desk: Operator, _: str) -> None:
    """One coordinator and its words; the roster has another one."""
    desk.starts(COORDINATOR, "spare", *NODES)
    desk.loses(COORDINATOR, words=True)
    desk.follow(DISK, "Restore a coordinator", desk.client, "", "")
    desk.pays()


def every_coordinator_for_good(desk: Operator, _: str) -> None:
    """All coordinators and their words, and the client too."""
    desk.loses(COORDINATOR, "spare", desk.client, words=True)
    start = steps(RESCUE, "Without a coordinator", 6)[1]
    for name in desk.kind.members:
        desk.types(start, name, office="home")
    desk.gathers("home")


def state_store(desk: Operator, name: str) -> None:
    """The place where a node keeps its state besides its own disk."""
    desk.keeps_state(name)
    desk.loses("store")
    desk.file("store").mkdir()
    desk.cluster.stop(name)
    desk.follow("survive-a-lost-server", "Replace a lost store", name, name)
    desk.starts(name)
    desk.pays()


def disk_beside_store(desk: Operator, name: str) -> None:
    """A node's disk, while its state is kept elsewhere too."""
    desk.keeps_state(name)
    desk.loses(name)
    desk.follow(DISK, "Restore from a state store", "", name, name)
    desk.starts(name)
    desk.pays()


def newest_records(desk: Operator, name: str) -> None:
    """An old copy of a node's disk was put back."""
    folder, copy = desk.cluster.datadir(name), desk.file("copy")
    shutil.copytree(folder, copy)
    desk.starts(COORDINATOR, *NODES)
    desk.pays()
    desk.waits(lambda: desk.is_heard(name))
    desk.loses(name)
    shutil.copytree(copy, folder)
    desk.cluster.start(name)
    desk.waits(lambda: desk.heads(name)["quarantine"])
    desk.follow(DISK, "1. Check the node's state", name, name)
    desk.follow(DISK, "3. Otherwise, end the quarantine", name)
    desk.pays()


def every_disk(desk: Operator, printed: str) -> None:
    """Everything but a print and one sheet of words for each node that must sign."""
    seed_phrases = desk.burns(printed)
    recover, _ = part(DISK, "1. Restore a node from each", 2)
    for name in seed_phrases:
        desk.types(recover, name, home=name)
    desk.file("rescue.yaml").write_text(policy(DISK, "All devices are lost"))
    for name in seed_phrases:
        start, give, insist = part(DISK, "3. Start the nodes", 3)
        desk.types(start, name)
        desk.types(give, name)
        desk.types(insist, name, 0, NOTHING_TO_END)
    desk.place = MINE
    _, rescue = part(DISK, "4. Move the coins", 2)
    desk.gathers(seed_phrases[0], f"{rescue} --coins coins.json")


def every_disk_but_no_words(desk: Operator, printed: str) -> None:
    """The same with the words of a coordinator and a client at hand: the wallet lives on."""
    seed_phrases = desk.burns(printed)
    desk.follow(DISK, "Restore a coordinator", "", COORDINATOR, COORDINATOR)
    recover, _ = part(DISK, "1. Restore a node from each", 2)
    for name in seed_phrases:
        desk.types(recover, name, home=name)
        *_, start, give, insist = part(DISK, "3. Start it", 7)
        desk.types(start, name)
        desk.types(give, name, phone=name)
        desk.types(insist, name, 0, NOTHING_TO_END)
    desk.follow(DISK, DEVICE, "", desk.client, desk.client, "", desk.client)
    desk.pays()


def all_but_one(desk: Operator, _: str) -> None:
    """Two of three nodes for good, and the client's disk; a year later the laptop signs alone."""
    desk.starts(COORDINATOR, *NODES)
    desk.loses("home", "phone", words=True)
    desk.loses(desk.client)
    desk.follow(DISK, DEVICE, "", desk.client, desk.client, "", desk.client)
    desk.lists_coins("alone")
    alone, *_ = steps("inheritance", "Spend with a leaf", 5)
    desk.types(alone, desk.client)
    desk.answered()
    desk.moved()


def owner(desk: Operator, _: str) -> None:
    """The owner; the daughter has the laptop, and a key of her own."""
    desk.starts(COORDINATOR, *NODES)
    desk.loses("home", "phone", words=True)
    desk.lists_coins("heirs")
    _, export, sign, finish, _ = steps("inheritance", "Spend with a leaf", 5)
    desk.cosigns(export, sign, finish, desk.client)
    desk.moved()


def passphrase(desk: Operator, name: str) -> None:
    """A node's passphrase: its disk is whole, and of no use."""
    desk.file(f"{name}.passphrase").write_text("not the one that was forgotten\n")
    refused = desk.cluster.run(name, "node", "run", passphrase=True)
    assert refused.code
    assert "passphrase" in str(refused.facts)
    shutil.copy(desk.early, desk.file("copy.json"))
    _pays_rebuilt(desk, name)


def seed_phrase(desk: Operator, name: str) -> None:
    """A node's words, while it runs."""
    desk.starts(COORDINATOR, *NODES)
    desk.file(f"{name}.words").unlink()
    desk.lost_at = time.monotonic()
    desk.pays()


def every_copy(desk: Operator, name: str) -> None:
    """All copies of the backup. The client makes a new one, and that one brings a node back."""
    root, wallet = desk.cluster.root, desk.kind.wallet
    for copy in (*root.glob(f"*.{wallet}.json"), *root.glob("*/*/backup/*")):
        copy.unlink()
    desk.follow("recover", "The backup is lost", desk.client)
    _pays_rebuilt(desk, name)


def _pays_rebuilt(desk: Operator, name: str) -> None:
    """A node is made again from its words and copy.json, and signs: no other is left that could stand in."""
    desk.loses(name)
    desk.cluster.start(COORDINATOR, *(one for one in NODES if one != name))
    desk.follow(DISK, "2. Restore the node", name, phone=name)
    desk.follow(DISK, "3. Start it", "", "", "", "", name, name, "", phone=name)
    desk.starts()
    others = [one for one in desk.kind.members if one != name]
    for spare in others[desk.kind.needed - 1 :]:
        desk.cluster.stop(spare)
    desk.pays()


def person_for_good(desk: Operator, _: str) -> None:
    """The only treasurer's device and words: the policies stop asking for that role."""
    desk.starts(COORDINATOR, *NODES)
    desk.loses("ann", words=True)
    [propose] = part("write-a-policy", "Set the policy", 1)
    for name in desk.kind.members:
        old = desk.file(f"{name}.yaml").read_text()
        desk.file("mine.yaml").write_text(old.replace("{ask: {people: {treasurer: 1}}}", "approve"))
        desk.types(propose, name, WAITS)
    desk.place = BOARDS
    desk.pays()  # the request is judged again when the cooldown is over


@dataclass(frozen=True)
class Loss:
    """A story, the node that is lost in it or the print that is left, and which kinds of wallets survive it."""

    story: Callable[[Operator, str], None]
    what: str = ""
    survives: Callable[[Kind], bool] = lambda kind: True

    def __str__(self) -> str:
        """How a test names it."""
        return " ".join((self.story.__name__.replace("_", " "), self.what)).strip()


def is_todays(kind: Kind) -> bool:
    """Whether its roster has two coordinators and two clients, and its policies a rescue and a person."""
    return kind.archive is None


def has_leaves(kind: Kind) -> bool:
    """Whether it can be spent by recovery leaves."""
    return "--leaf" in kind.made


LOSSES = (
    *(Loss(disk, name, lambda kind, name=name: name in kind.members) for name in NODES),
    *(Loss(node_for_good, name, lambda kind: kind.needed < len(kind.members)) for name in NODES),
    Loss(client),
    Loss(client_for_good, survives=is_todays),
    Loss(person, survives=is_todays),
    Loss(coordinator),
    Loss(coordinator_for_good, survives=is_todays),
    Loss(every_coordinator_for_good, survives=is_todays),
    Loss(state_store, "home"),
    Loss(disk_beside_store, "home"),
    Loss(newest_records, "home"),
    *(Loss(every_disk, printed) for printed in ("early", "late")),
    *(Loss(every_disk_but_no_words, printed) for printed in ("early", "late")),
    Loss(all_but_one, survives=has_leaves),
    Loss(owner, survives=has_leaves),
    Loss(passphrase, "home"),
    Loss(seed_phrase, "home"),
    Loss(every_copy, "home"),
    Loss(person_for_good, survives=is_todays),
)
