"""After a pairing: start this device's node and drive the key generation up to the wallet's first address."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from threading import Thread

from assent._client.backups.backups import read_backup_file
from assent._client.backups.sheet import write_first_sheet
from assent._client.datadir.records import wallets_of_client
from assent._client.new_wallets.keygen import make_wallet
from assent._client.session import ClientSession
from assent._device.joining.device import Device
from assent._device.joining.events import AwaitingKeygen, GeneratingKey, StartingProcesses
from assent._device.processes.processes import in_background
from assent.events import Progress
from assent.node import Node
from cluster.admin.control.pending import WalletProposed
from cluster.errors import ClusterError, StateError
from cluster.features.pairing.protocol.invitation import Invitation
from cluster.features.pairing.protocol.keygen import (
    DECLINED,
    Approve,
    ConfirmBackup,
    Finish,
    Keygen,
    NodeView,
    Wait,
    attempts_exhausted,
    first_address,
    patience_ms,
    wallet_declined,
)
from cluster.features.pairing.protocol.plan import CheckedPlan
from cluster.features.pairing.protocol.retries import tries
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.process.party import opened
from cluster.protocol.messages.states import Stage
from cluster.protocol.records.journal import AddressRecord
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.wallet import Wallet

__all__ = [
    "FinishSelling",
    "PairedWallet",
    "concurrently",
    "finish_wallet",
    "follow_keygen",
    "paired_client",
    "propose",
]

PROPOSAL_LIFE_S = 24 * 3600
POLL_S = 0.1


@dataclass(frozen=True, slots=True)
class PairedWallet:
    """The wallet that `assent start` or `assent join` created, as seen from this device."""

    wallet: str
    device_name: str
    datadir: DataDir
    address: str
    """The first receive address, or "" on an approver's device that has not received the wallet yet."""
    backup: Path | None = None
    """The wallet's backup file, or None on an approver's device."""
    set_up: str = ""
    """The kind of set-up on the device that ran `assent start`, and "" on the others."""
    sheet: Path | None = None
    """The backup as a page to print, or None on an approver's device."""
    second_host: str = ""
    """On a first device that serves phones, the computer to which their owners have yet to connect them."""
    channels: str = ""
    """The name of a seller's channel wallet. `Seller.show_wallets` has then shown the result."""


type FinishSelling = Callable[[Device, CheckedPlan, Invitation, bool], PairedWallet]
"""Takes the place of `finish_wallet` for a plan that `sells`. The last argument is True on the first device."""


def finish_wallet(device: Device, plan: CheckedPlan, report: Progress, *, proposes: bool) -> PairedWallet:
    """Create the wallet after pairing: start this device's node, generate the key, and return the wallet.

    This returns only once every node has confirmed a backup. Set `proposes` on the device that runs `assent
    start`, which must ask the nodes to begin. Raises Waiting if the other devices take too long.
    """
    if not Node(device.datadir).is_running():
        report(StartingProcesses())
        in_background(report, device.datadir, device.passphrase)
    report(GeneratingKey(tuple(node.name for node in plan.roster.nodes)))
    node, keygen = Node(device.datadir), Keygen(plan)
    made: list[Wallet] = []

    def approve(subject: bytes) -> None:
        node.approve(subject.hex(), device.signer)

    concurrently(
        lambda: made.append(follow_keygen(device, keygen, report, approve, lambda: None)),
        lambda check: propose(device, plan, plan.charter, report) if proposes else None,
    )
    backup = device.datadir.backup_file(keygen.wallet_name)
    address, sheet = first_address(made[0]), write_first_sheet(backup)
    return PairedWallet(keygen.wallet_name, device.name, device.datadir, address, backup, sheet=sheet)


def concurrently(background: Callable[[], None], foreground: Callable[[Callable[[], None]], None]) -> None:
    """Run both functions at once. `background` runs in a daemon thread, so Ctrl-C is prompt.

    `foreground` gets a function that raises the error of `background`, if it has failed.
    """
    errors: list[ClusterError] = []

    def run() -> None:
        try:
            background()
        except ClusterError as error:
            errors.append(error)
        except BaseException:
            errors.append(StateError("key generation stopped unexpectedly; run this command again"))
            raise

    def check() -> None:
        if errors:
            raise errors[0]

    thread = Thread(target=run, daemon=True)
    thread.start()
    foreground(check)
    thread.join()
    check()


@contextmanager
def paired_client(device: Device, report: Progress) -> Iterator[ClientSession]:
    """Unlock the first device's client."""
    with opened(device.datadir_of("client"), "client") as party:
        yield ClientSession(report, party, party.keys(device.seed_of("client")), wallets_of_client(party))


def propose(device: Device, plan: CheckedPlan, first: Charter, report: Progress) -> None:
    """Propose a wallet through this device's client, resuming an open key generation or retrying a failed one."""
    with paired_client(device, report) as client:
        for subject, charter in tries(first, plan.roster).items():
            earlier = client.book.proposed.get(subject)
            if earlier is not None and earlier.failed == DECLINED:
                raise wallet_declined(charter.name)
            if earlier is None or not earlier.failed:
                if earlier is None or earlier.wallet is None:
                    make_wallet(client, charter, earlier, patience_ms(plan) // 1000, PROPOSAL_LIFE_S)
                if first == plan.charter:
                    # Every device shows the first address when set-up ends, so `assent receive` must not repeat it.
                    shown = AddressRecord(time.time_ns() // 1_000_000, 0)
                    client.party.append_records(shown, wallet_id=charter.wallet_id)
                return
    raise attempts_exhausted()


def follow_keygen(
    device: Device,
    keygen: Keygen,
    report: Progress,
    approve: Callable[[bytes], None],
    check: Callable[[], None],
) -> Wallet:
    """Take this device's node through a key generation, and return the wallet as read back from its final backup.

    `approve` gets the digest of a charter that the owner has approved, and `check` may end a wait by raising.
    """
    node, backup = Node(device.datadir), device.datadir.backup_file(keygen.wallet_name)
    while True:
        match keygen.step(_view(node, keygen), time.monotonic_ns() // 1_000_000):
            case Wait(awaited, is_new):
                if is_new:
                    report(AwaitingKeygen(awaited))
                check()
                time.sleep(POLL_S)
            case Approve(subject):
                approve(subject)
            case ConfirmBackup():
                wallet = _store_backup(node, keygen, backup)
                node.confirm_copy(wallet.wallet_id, wallet.acknowledgement)
            case Finish():
                return _store_backup(node, keygen, backup)


def _view(node: Node, keygen: Keygen) -> NodeView:
    proposed = frozenset(
        bytes.fromhex(matter.id) for matter in node.pending() if isinstance(matter, WalletProposed)
    )
    subjects = {charter.wallet_id.hex(): subject for subject, charter in keygen.attempts.items()}
    wallets = [wallet for wallet in node.wallets() if wallet.wallet_id in subjects]
    return NodeView(proposed, {subjects[wallet.wallet_id]: Stage(wallet.stage) for wallet in wallets})


def _store_backup(node: Node, keygen: Keygen, file: Path) -> Wallet:
    """Save the new wallet's backup in `file`, then read the file back and return the verified wallet."""
    write_private(file, node.backup(keygen.wallet_name).file.encode())
    return keygen.check_backup(read_backup_file(file)[1])
