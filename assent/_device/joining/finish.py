"""After a pairing: start this device's node and drive the key generation up to the wallet's first address."""

from __future__ import annotations

import time
from collections.abc import Callable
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
from cluster.admin.pending import WalletProposed
from cluster.errors import ClusterError, StateError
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
from cluster.protocol.wallets.wallet import Wallet

__all__ = ["PairedWallet", "finish_wallet"]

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


def finish_wallet(device: Device, plan: CheckedPlan, report: Progress, *, proposes: bool) -> PairedWallet:
    """Create the wallet after pairing: start this device's node, generate the key, and return the wallet.

    This returns only once every node has confirmed a backup. Set `proposes` on the device that runs `assent
    start`, which must ask the nodes to begin. Raises Waiting if the other devices take too long.
    """
    if not Node(device.datadir).is_running():
        report(StartingProcesses())
        in_background(report, device.datadir, device.passphrase)
    report(GeneratingKey(tuple(node.name for node in plan.roster.nodes)))
    return _concurrently(
        lambda: _follow_keygen(device, plan, report),
        lambda: _propose(device, plan, report) if proposes else None,
    )


def _concurrently(background: Callable[[], PairedWallet], foreground: Callable[[], None]) -> PairedWallet:
    """Run both functions at once and return `background`'s result. It runs in a daemon thread, so Ctrl-C is prompt."""
    results: list[PairedWallet | ClusterError] = []

    def run() -> None:
        try:
            results.append(background())
        except ClusterError as error:
            results.append(error)

    thread = Thread(target=run, daemon=True)
    thread.start()
    foreground()
    thread.join()
    result = (
        results[0] if results else StateError("key generation stopped unexpectedly; run this command again")
    )
    if isinstance(result, ClusterError):
        raise result
    return result


def _propose(device: Device, plan: CheckedPlan, report: Progress) -> None:
    """Propose the wallet through this device's client, resuming an open key generation or retrying a failed one."""
    with opened(device.datadir_of("client"), "client") as party:
        client = ClientSession(report, party, party.keys(device.seed_of("client")), wallets_of_client(party))
        for subject, charter in tries(plan.charter, plan.roster).items():
            earlier = client.book.proposed.get(subject)
            if earlier is not None and earlier.failed == DECLINED:
                raise wallet_declined(charter.name)
            if earlier is None or not earlier.failed:
                if earlier is None or earlier.wallet is None:
                    make_wallet(client, charter, earlier, patience_ms(plan) // 1000, PROPOSAL_LIFE_S)
                # Every device shows the first address when set-up ends, so `assent receive` must not repeat it.
                party.append_records(
                    AddressRecord(time.time_ns() // 1_000_000, 0), wallet_id=charter.wallet_id
                )
                return
    raise attempts_exhausted()


def _follow_keygen(device: Device, plan: CheckedPlan, report: Progress) -> PairedWallet:
    """Ask the nodes to generate the wallet's key, using the client on this device.

    An unfinished key generation is resumed, and a failed key generation is retried.
    """
    node, keygen = Node(device.datadir), Keygen(plan)
    backup = device.datadir.backup_file(keygen.wallet_name)
    while True:
        match keygen.step(_view(node, keygen), time.monotonic_ns() // 1_000_000):
            case Wait(awaited, is_new):
                if is_new:
                    report(AwaitingKeygen(awaited))
                time.sleep(POLL_S)
            case Approve(subject):
                node.approve(subject.hex(), device.seed.keys(device.datadir.network).identity().sign)
            case ConfirmBackup():
                wallet = _store_backup(node, keygen, backup)
                node.confirm_copy(wallet.wallet_id, wallet.acknowledgement)
            case Finish():
                address = first_address(_store_backup(node, keygen, backup))
                sheet = write_first_sheet(backup)
                return PairedWallet(
                    keygen.wallet_name, device.name, device.datadir, address, backup, sheet=sheet
                )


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
