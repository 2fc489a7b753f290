"""Tells the wallet service when the client's store, role or log has changed, so that it must start again."""

from __future__ import annotations

from contextlib import suppress

from assent._client.datadir.stamps import file_stamp
from assent._client.datadir.store_use import pin_store
from assent._client.keeping import uses_store
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import read_config

__all__ = ["StoreWatch"]


class StoreWatch:
    """Compares the role file and the store's location with those at its creation. That store binds this process."""

    def __init__(self, datadir: DataDir) -> None:
        self._datadir = datadir
        self._stamps = self._read_stamps()
        self._first = self._now = self._read_state()
        self.has_store = self._first is not None
        if self.has_store:
            pin_store(datadir)

    def has_changed(self) -> bool:
        """Return True if they differ now, or if a backup has replaced the log."""
        if (stamps := self._read_stamps()) != self._stamps:
            with suppress(ClusterError):  # config.yaml is being edited, and a start would fail
                self._now = self._read_state()
                self._stamps = stamps
        return self._now != self._first or (self.has_store and self._is_log_replaced())

    def _is_log_replaced(self) -> bool:
        from assent._client.stored_log.uploader import uploader_of

        return uploader_of(self._datadir).is_outdated()

    def _read_stamps(self) -> object:
        return file_stamp(self._datadir.store_role_file), file_stamp(self._datadir.config_file)

    def _read_state(self) -> object:
        if not uses_store(self._datadir):
            return None
        from assent._client.stored_log.role import read_role

        return read_role(self._datadir), read_config(self._datadir).state_store
