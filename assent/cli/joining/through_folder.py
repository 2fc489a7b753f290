"""The terminal of `assent start --out FOLDER`, which also exchanges the bundles of the air-gapped signers."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from assent._client.new_wallets.keygen import KeygenProgressed
from assent._device.joining.events import AwaitingApprovals, AwaitingStorage, DevicesJoined, GeneratingKey
from assent._device.joining.exchange import SetUpExchange
from assent._device.joining.owner import Invite
from assent.cli.common.call import Call
from assent.cli.drive.folder_relay import FolderRelay
from assent.cli.joining.terminal_owner import TerminalOwner
from assent.events import Event, Level
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir

__all__ = ["FolderOwner"]


class FolderOwner(TerminalOwner):
    """An `Owner` who carries one drive. Pass `report` to the workflow, and call `finish` after it."""

    def __init__(self, call: Call, datadir: DataDir, folder: Path, name: str = "") -> None:
        super().__init__(call, name)
        self._datadir, self.relay = datadir, FolderRelay(folder, call.output.talk)
        self._exchange: SetUpExchange | None = None
        call.output.interruption_advice = "run this command again to resume; seed phrases stay valid"

    def show_invite(self, invite: Invite) -> None:
        """Print how the online devices join, if there are any, and begin the exchange."""
        if invite.other_devices > len(invite.air_gapped):
            super().show_invite(replace(invite, air_gapped=()))
        self._begin()

    def report(self, event: Event) -> None:
        """Print an event, but not that a signer is awaited, which the steps say."""
        signers = self._begin().signers()
        match event:
            case DevicesJoined(names, expected):
                online = expected - len({*names, *signers})
                waiting = f"; waiting for {online} more to join online" if online > 0 else ""
                self._talk(f"joined: {', '.join(names)} ({len(names)} of {expected}){waiting}")
            case AwaitingApprovals(names) | AwaitingStorage(names) | GeneratingKey(names):
                if others := tuple(name for name in names if name not in signers):
                    self._call.output.report(type(event)(others))
            case KeygenProgressed():
                self._talk(event.describe(), Level.DETAIL)
            case _:
                self._call.output.report(event)

    def finish(self) -> None:
        """Write a last bundle for each signer that has not shown the first address, and delete the others' files."""
        exchange = self._begin()
        self._call.output.interruption_advice = advice = (
            "the wallet is made; if a signer has not shown its address, carry it one `assent offline export`"
        )
        try:
            self.relay.read_answers(exchange)
            last = exchange.finish()
            for name in exchange.signers():
                if name in last:
                    self.relay.write(name, last[name])
                else:
                    self.relay.remove_files(name)
        except ClusterError:
            self._talk(advice, Level.WARNING)

    def _begin(self) -> SetUpExchange:
        if self._exchange is None:
            self._exchange = SetUpExchange(self._datadir)
            self.relay.start(self._exchange)
        return self._exchange
