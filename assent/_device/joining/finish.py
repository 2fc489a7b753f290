"""What follows by itself once all owners agreed: processes, the key, confirmed copies, and the first address.

A node acknowledges a wallet only when it has the backup on its own disk. So when an address is shown here, every device
has said, by its signature, that it has a copy for all the others.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from threading import Thread

from assent._client.records import book_of
from assent._client.session import ClientSession
from assent._device.joining.device import Device
from assent._device.processes import in_background
from assent.cli.backup import read_backup_file
from assent.cli.call import Call
from assent.cli.keygen import make_wallet
from assent.cli.wallet_list import wallets_of
from assent.node import Node
from cluster.admin.pending import (
    WalletProposed,
)
from cluster.errors import ClusterError, Refused, StateError, Waiting
from cluster.joining.plan import Read
from cluster.joining.retries import MOST_TRIES, tries
from cluster.messages.states import Stage
from cluster.process.party import opened
from cluster.storage.files import write_private
from cluster.wallets.charter import Charter
from taproot import RECEIVE, WalletPath

__all__ = ["Made", "finished"]

PATIENCE_S = 600
LIFE_S = 24 * 3600
LOOK_S = 0.1

DECLINED = "keygen-declined"

Ours = Mapping[bytes, Charter]
"""The wallets that the words covered, one for each try, by digest."""


@dataclass(frozen=True, slots=True)
class Made:
    """A finished wallet: its first address, and the backup on this disk."""

    wallet: str
    address: str
    backup: Path


def finished(call: Call, device: Device, read: Read, *, proposes: bool) -> Made:
    """Run this device, have the wallet made, and give its first address; Waiting names who is awaited.

    `proposes`: this is the first device, whose client asks the nodes for the key.
    """
    if not Node(device.datadir).is_running():
        call.output.talk("starting this device's processes...")
        in_background(device.datadir, device.passphrase)
    call.output.talk("making the key; each device that is on does its part by itself")
    backup = _beside(
        lambda: _owners_part(device, read), lambda: _propose(call, device, read) if proposes else None
    )
    wallet = read_backup_file(backup)[1]
    return Made(read.charter.name, wallet.public.address(WalletPath(RECEIVE, 0)), backup)


def _beside(first: Callable[[], Path], second: Callable[[], None]) -> Path:
    """Do both at once; what the first gives. An interruption waits for neither."""
    done: list[Path | ClusterError] = []

    def run() -> None:
        try:
            done.append(first())
        except ClusterError as error:
            done.append(error)

    thread = Thread(target=run, daemon=True)
    thread.start()
    second()
    thread.join()
    result = done[0] if done else StateError("this device's own part ended; the same command goes on")
    if isinstance(result, ClusterError):
        raise result
    return result


def _propose(call: Call, device: Device, read: Read) -> None:
    """The first device's client proposes exactly the wallet that the words covered, or goes on with that."""
    with opened(device.datadir_of("client"), "client") as party:
        client = ClientSession(
            call.output.report, party, party.keys(device.seed_of("client")), book_of(party)
        )
        for subject, charter in tries(read.charter, read.roster).items():
            earlier = client.book.proposed.get(subject)
            if earlier is not None and earlier.failed == DECLINED:
                raise Refused(
                    f"an owner declined the wallet {charter.name}; `assent keygen` proposes another"
                )
            if earlier is None or not earlier.failed:
                if earlier is None or earlier.wallet is None:
                    make_wallet(client, charter, earlier, PATIENCE_S, LIFE_S)
                return
    raise StateError(f"its key could not be made {MOST_TRIES} times; `assent keygen` proposes another wallet")


def _owners_part(device: Device, read: Read) -> Path:
    """The owner's yes to exactly the wallet that the words covered, and a copy that was read again."""
    ours = tries(read.charter, read.roster)
    _wait(lambda: _agreed(device, ours) or bool(_stage(device, ours)), "the proposal of the wallet")
    # Where no key came of it, it is proposed again.
    _wait(lambda: not _agreed(device, ours) and bool(_stage(device, ours)), "the key")
    name = read.charter.name
    file = device.datadir.backup_dir / f"{name}.json"
    write_private(file, Node(device.datadir).backup(name).file.encode())
    wallet = read_backup_file(file)[1]
    Node(device.datadir).confirm_copy(wallet.wallet_id, wallet.acknowledgement)
    _wait(lambda: _stage(device, ours) == Stage.COMPLETE, "the other devices' copies")
    return file


def _agreed(device: Device, ours: Ours) -> bool:
    """Say yes if the node asks about one of these wallets; whether it did."""
    waiting = Node(device.datadir).pending()
    asked = {one.id for one in waiting if isinstance(one, WalletProposed)} & {
        subject.hex() for subject in ours
    }
    for subject in asked:
        Node(device.datadir).approve(subject, device.seed.keys(device.datadir.network).identity().sign)
    return bool(asked)


def _stage(device: Device, ours: Ours) -> str:
    """How far the one of these wallets is whose key exists; "" where none does."""
    ids = {charter.wallet_id.hex() for charter in ours.values()}
    return next((one.stage for one in wallets_of(device.datadir) if one.wallet_id in ids), "")


def _wait(until: Callable[[], bool], what: str) -> None:
    end = time.monotonic() + PATIENCE_S
    while not until():
        if time.monotonic() > end:
            raise Waiting(f"{what} did not come yet: are the other devices on? The same command goes on")
        time.sleep(LOOK_S)
