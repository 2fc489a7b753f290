"""Appends the thread's name to the file `ASSENT_BENCH_SQL` for each SQLite connection and statement.

Python runs this if its folder is on the PYTHONPATH. Counting system calls would miss what SQLite reads from its cache.
"""

import os
import sqlite3
import threading

_TALLY = os.open(os.environ["ASSENT_BENCH_SQL"], os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
_connect = sqlite3.connect


def _count(_statement: str) -> None:
    os.write(_TALLY, f"{threading.current_thread().name}\n".encode())


def _counting(*arguments, **options) -> sqlite3.Connection:
    connection = _connect(*arguments, **options)
    connection.set_trace_callback(_count)
    _count("")
    return connection


sqlite3.connect = _counting
