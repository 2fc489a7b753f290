"""Gives a `Purse` a state store, and moves it between machines. Its folder `client` is the machine in use."""

import shutil
import threading
from contextlib import contextmanager, suppress
from itertools import count
from pathlib import Path

from worlds import stored_clients

from assent._client.channels.news_line import NewsLine
from assent._client.keeping import keep_all
from assent._client.stored_log.uploader import Uploader, forget_uploader, uploader_of
from cluster.io.storage.store import Store


class Killed(BaseException):
    pass


class Machines:
    """`sent` has every message of the client to the host about payments and invoices."""

    def __init__(self, purse, patch, folder):
        self.purse, self.patch, self.folder, self.sent = purse, patch, folder, []
        self.faults = stored_clients.Faults().install(patch)
        stored_clients.turn_on(purse.datadir, purse.keys, purse.cluster.roster.cluster_id, folder / "store")
        call = NewsLine._call
        patch.setattr(
            NewsLine, "_call", lambda line, asks, *to: self.sent.append(asks) or call(line, asks, *to)
        )

    def messages(self, kind):
        return [asks for asks in self.sent if isinstance(asks, kind)]

    def keep(self):
        keep_all(self.purse.datadir, fresh=True)

    def stop(self):
        thread = uploader_of(self.purse.datadir)._thread
        forget_uploader(self.purse.datadir)
        if thread is not None:
            thread.join()

    def restart(self):
        self.stop()
        stored_clients.restart(self.purse.datadir, self.purse.keys)

    def depose(self):
        """Let another machine take over, unnoticed by the one in use."""
        standby = stored_clients.standby_of(self.purse.datadir, self.purse.keys, self.folder / "other")
        stored_clients.take_over(standby, self.purse.keys)
        forget_uploader(standby)

    def replace_writer(self):
        """Destroy the writer, and take over on a machine that has only its seed and settings."""
        purse, lost = self.purse, self.folder / "lost"
        self.faults.is_down = True
        self.restart()
        old = stored_clients.copy_of(purse.datadir, purse.keys, lost)
        forget_uploader(old)
        shutil.rmtree("client")
        self.faults.is_down, self.faults.lost_answers = False, 0
        self.faults.before_writes.clear()
        stored_clients.standby_of(old, purse.keys, Path("client").absolute())
        stored_clients.take_over(purse.datadir, purse.keys)

    @contextmanager
    def hanging(self):
        """Let no write return. Yield a list that gets the length of `sent` whenever a caller waits for the store."""
        released, waits, keep = threading.Event(), [], Uploader.keep
        self.restart()
        self.faults.before_writes.append(released.wait)

        def counted(uploader, *height, **options):
            waits.append(len(self.sent))
            keep(uploader, *height, **options)

        try:
            with self.patch.context() as patch:
                patch.setattr("assent._client.stored_log.uploader.KEEP_S", 0)
                patch.setattr(Uploader, "keep", counted)
                yield waits
        finally:
            released.set()

    def dies(self, moment, number, act):
        """Run `act`, and cut the writer off at that commit or write. Return False if it has had fewer."""
        faults, numbers, append, put = self.faults, count(), Store.append, stored_clients._Failing._put

        def is_due(reached):
            faults.is_down |= (due := reached == moment and next(numbers) == number)
            return due

        def commit(log, *records):
            result = append(log, *records)
            if is_due("commit"):
                raise Killed
            return result

        def write(store, *items):
            if not is_due("before-write"):
                put(store, *items)
                if not is_due("after-write"):
                    return
            raise stored_clients.StoreUnavailable("the writer is gone")

        with self.patch.context() as patch:
            patch.setattr(Store, "append", commit)
            patch.setattr(stored_clients._Failing, "_put", write)
            with suppress(Killed):
                act()
            self.restart()
        return faults.is_down
