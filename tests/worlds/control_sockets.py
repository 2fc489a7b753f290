"""Serves a data directory's control socket from a thread, in place of its process."""

import threading
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager

from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import ControlServer, Reply


@contextmanager
def answering(datadir: DataDir, handler: Callable[[object], Reply]) -> Iterator[None]:
    done = threading.Event()
    with closing(ControlServer(datadir.control_socket, handler)) as server:

        def serve() -> None:
            while not done.wait(0.002):
                server.service()

        thread = threading.Thread(target=serve)
        thread.start()
        try:
            yield
        finally:
            done.set()
            thread.join()
