"""Real PostgreSQL servers on loopback, in a temporary folder, for tests and benchmarks.

with postgres() as server:
    replica = server.replica()            # synchronous
    url = server.login("client", replica) # a role with its schema; the URL names both hosts and a password file
    server.kill()
    replica.promote()
"""

from __future__ import annotations

import atexit
import os
import pwd
import secrets
import shutil
import signal
import stat
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import cache
from pathlib import Path

import pytest
from worlds.ports import free_port
from worlds.waiting import eventually

DATABASE = "assent"
ADMIN = "admin"

_INSTALLED = sorted(Path("/usr/lib/postgresql").glob("*/bin/initdb"))
_INITDB = _INSTALLED[-1] if _INSTALLED else shutil.which("initdb")
PROGRAMS = Path(_INITDB).resolve().parent if _INITDB else None

MISSING = "needs PostgreSQL (apt install postgresql)"
needs_postgres = pytest.mark.skipif(PROGRAMS is None, reason=MISSING)

_SETTINGS = """
listen_addresses = '127.0.0.1'
unix_socket_directories = ''
shared_buffers = 32MB
dynamic_shared_memory_type = mmap
wal_retrieve_retry_interval = 100ms
wal_keep_size = 64MB
"""

_POOLER = """
[databases]
* = host=127.0.0.1 port={server}
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = {port}
unix_socket_dir =
auth_type = scram-sha-256
auth_file = {users}
pool_mode = {mode}
"""


@contextmanager
def postgres(parent: Path | None = None) -> Iterator[Postgres]:
    """Run a new server with durable commits, below `parent` or TMPDIR. Skip the test if none is installed."""
    if PROGRAMS is None:
        pytest.skip(MISSING)
    with ExitStack() as stack:
        folder = Path(
            stack.enter_context(
                tempfile.TemporaryDirectory(prefix="assent-pg-", dir=parent or _reachable_tmp())
            )
        )
        server = Postgres(_handed_over(folder), secrets.token_hex(16), stack)
        server.create()
        yield server


def _reachable_tmp() -> Path:
    """Return TMPDIR. Under root the server has another user, so return the nearest temporary folder that all reach."""
    tmp = Path(tempfile.gettempdir()).resolve()
    for folder in (tmp, *tmp.parents):
        is_open = all(each.stat().st_mode & stat.S_IXOTH for each in (folder, *folder.parents))
        if os.geteuid() or (is_open and (folder == tmp or folder.stat().st_mode & stat.S_ISVTX)):
            return folder
    return Path("/tmp")


@cache
def shared_postgres() -> Postgres:
    """Return this process's one server for tests that only add roles to it. It runs until the process exits."""
    stack = ExitStack()
    owner = os.getpid()
    atexit.register(lambda: os.getpid() == owner and stack.close())
    return stack.enter_context(postgres())


def new_role() -> str:
    return f"role_{secrets.token_hex(4)}"


def _account() -> dict:
    """Return the arguments of `subprocess` for the server's user, since PostgreSQL refuses to run as root."""
    if os.geteuid():
        return {}
    nobody = pwd.getpwnam("nobody")
    return {"user": nobody.pw_uid, "group": nobody.pw_gid, "extra_groups": []}


def _handed_over(path: Path) -> Path:
    if account := _account():
        os.chown(path, account["user"], account["group"])
    return path


class Postgres:
    """One server. Its replicas share its folder, and end with it."""

    def __init__(self, folder: Path, secret: str, stack: ExitStack) -> None:
        self.folder = folder
        self.port = free_port()
        self.data = folder / f"data-{self.port}"
        self.log = folder / f"log-{self.port}"
        self._secret = secret
        self._stack = stack
        self._process: subprocess.Popen | None = None
        stack.callback(self.stop, signal.SIGQUIT)

    def create(self) -> None:
        password = self.server_file("admin-password", self.password(ADMIN).encode())
        options = ("--no-sync", "--no-locale", "--encoding=UTF8", "--wal-segsize=4", "--auth=scram-sha-256")
        self._run("initdb", *options, f"--username={ADMIN}", f"--pwfile={password}", str(self.data))
        with (self.data / "postgresql.conf").open("a") as settings:
            settings.write(_SETTINGS)
        self.start()
        self.sql(f"CREATE DATABASE {DATABASE} STRATEGY FILE_COPY", database="postgres")

    def server_file(self, name: str, content: bytes) -> Path:
        """Write a file that only the server can read."""
        path = self.folder / name
        path.touch(0o600)
        path.write_bytes(content)
        return _handed_over(path)

    def serve_tls(self, key_and_certificate: Path) -> None:
        for setting in ("ssl_cert_file", "ssl_key_file"):
            self.configure(setting, str(self.server_file("tls.pem", key_and_certificate.read_bytes())))
        self.configure("ssl", "on")

    # Logins.

    def login(self, role: str, *others: Postgres) -> str:
        """Create a role and its schema as the guide says, and return its URL."""
        self.sql(f"""CREATE ROLE "{role}" LOGIN PASSWORD '{self.password(role)}'""")
        self.sql(f'CREATE SCHEMA AUTHORIZATION "{role}"')
        return self.url(role, *others)

    def url(self, role: str, *others: Postgres, password: str = "") -> str:
        """Return a URL of this server and `others`, whose password file has `password` or else the right one."""
        hosts = ",".join(f"127.0.0.1:{server.port}" for server in (self, *others))
        return f"postgresql://{role}@{hosts}/{DATABASE}?passfile={self.passfile(role, password)}"

    def password(self, role: str) -> str:
        return f"{self._secret}-{role}"

    def passfile(self, role: str, password: str = "") -> Path:
        path = self.folder / f"{role}{'-other' if password else ''}.pgpass"
        if password or not path.exists():
            path.touch(0o600)
            path.write_text(f"127.0.0.1:*:*:{role}:{password or self.password(role)}\n")
        return path

    def sql(self, statement: str, role: str = ADMIN, database: str = DATABASE) -> list[tuple]:
        """Run a statement and return its rows, also while the server is read-only or its replica is gone."""
        import psycopg

        options = "-c default_transaction_read_only=off -c synchronous_commit=local"
        with psycopg.connect(self.url(role), dbname=database, autocommit=True, options=options) as connection:
            cursor = connection.execute(statement)
            return cursor.fetchall() if cursor.description else []

    # Faults.

    def start(self) -> None:
        """Start the server on its port, also after `stop` or `kill`, and wait until it takes connections."""
        from psycopg import pq

        command = [PROGRAMS / "postgres", "-D", self.data, "-p", str(self.port)]
        with self.log.open("ab") as log:
            self._process = subprocess.Popen(command, stdout=log, stderr=log, cwd=self.folder, **_account())

        def is_ready() -> bool:
            assert self._process.poll() is None, self.log.read_text()
            return pq.PGconn.ping(self.url(ADMIN).encode()) == pq.Ping.OK

        eventually(is_ready)

    def stop(self, how: int = signal.SIGINT) -> None:
        if self._process is not None:
            self._process.send_signal(how)
            self._process.wait()
            self._process = None

    def kill(self) -> None:
        """Crash the server: SIGKILL ends every process that handles data, and their parent then only cleans up."""
        self._process.send_signal(signal.SIGSTOP)
        self._signal_children(signal.SIGKILL)
        self._process.send_signal(signal.SIGQUIT)
        self.stop(signal.SIGCONT)

    @contextmanager
    def frozen(self) -> Iterator[None]:
        """Suspend the server, so that its connections stay open and silent."""
        self._process.send_signal(signal.SIGSTOP)
        self._signal_children(signal.SIGSTOP)
        try:
            yield
        finally:
            self._signal_children(signal.SIGCONT)
            self._process.send_signal(signal.SIGCONT)

    def configure(self, name: str, value: str) -> None:
        """Change a setting of the running server."""
        loaded = self.sql("SELECT pg_conf_load_time()")
        self.sql(f"ALTER SYSTEM SET {name} = '{value}'")
        self.sql("SELECT pg_reload_conf()")
        eventually(lambda: self.sql("SELECT pg_conf_load_time()") != loaded)

    def read_only(self, is_on: bool = True) -> None:
        self.configure("default_transaction_read_only", "on" if is_on else "off")

    @contextmanager
    def full(self, role: str) -> Iterator[None]:
        """Fail each write to the existing table of `role` with the error of a full disk, by a trigger."""
        self.sql(
            f'CREATE FUNCTION "{role}".no_space() RETURNS trigger LANGUAGE plpgsql'
            " AS 'BEGIN RAISE disk_full; END';"
            f'CREATE TRIGGER no_space BEFORE INSERT ON "{role}".assent_objects'
            f' EXECUTE FUNCTION "{role}".no_space()'
        )
        try:
            yield
        finally:
            self.sql(f'DROP FUNCTION "{role}".no_space CASCADE')

    def dump(self) -> bytes:
        return self._run("pg_dump", *self._address(), "--format=custom", DATABASE)

    def restore(self, dump: bytes) -> None:
        """Replace the database with a dump of it."""
        self.sql(f"DROP DATABASE {DATABASE} WITH (FORCE)", database="postgres")
        self._run("pg_restore", *self._address(), "--create", "--dbname=postgres", given=dump)

    # Replication.

    def replica(self, *, is_synchronous: bool = True) -> Postgres:
        """Start a replica, and wait until it follows this server."""
        replica = Postgres(self.folder, self._secret, self._stack)
        options = ("--write-recovery-conf", "--checkpoint=fast", "--no-sync", "--no-manifest")
        self._run("pg_basebackup", *self._address(), *options, f"--pgdata={replica.data}")
        replica.start()
        eventually(lambda: self.sql("SELECT 1 FROM pg_stat_replication WHERE state = 'streaming'"))
        if is_synchronous:
            self.wait_for_replica()
        return replica

    def wait_for_replica(self) -> None:
        """Make this server's commits wait for its replica."""
        self.configure("synchronous_standby_names", "*")
        eventually(lambda: self.sql("SELECT 1 FROM pg_stat_replication WHERE sync_state = 'sync'"))

    def promote(self) -> None:
        """Make this replica a primary, which has no replica of its own."""
        assert self.sql("SELECT pg_promote()") == [(True,)]

    def pooled(self, role: str, mode: str) -> str:
        """Start PgBouncer in front of this server, and return its URL for `role`. Skip the test without it."""
        from psycopg import pq

        if (program := shutil.which("pgbouncer")) is None:
            pytest.skip("needs PgBouncer")
        port = free_port()
        users = self.server_file("pooled-users", f'"{role}" "{self.password(role)}"'.encode())
        settings = _POOLER.format(server=self.port, port=port, users=users, mode=mode)
        command = [program, "--quiet", self.server_file("pooler.ini", settings.encode())]
        process = self._stack.enter_context(subprocess.Popen(command, **_account()))
        self._stack.callback(process.kill)
        url = self.url(role).replace(f":{self.port}/", f":{port}/")
        eventually(lambda: pq.PGconn.ping(url.encode()) == pq.Ping.OK)
        return url

    def _address(self) -> tuple[str, ...]:
        return "--host=127.0.0.1", f"--port={self.port}", f"--username={ADMIN}"

    def _run(self, program: str, *arguments: str, given: bytes = b"") -> bytes:
        result = subprocess.run(
            [PROGRAMS / program, *arguments],
            input=given,
            capture_output=True,
            cwd=self.folder,
            env={"PATH": os.defpath, "PGPASSWORD": self.password(ADMIN)},
            check=False,
            **_account(),
        )
        assert result.returncode == 0, result.stderr.decode()
        return result.stdout

    def _signal_children(self, number: int) -> None:
        children = subprocess.run(["pgrep", "-P", str(self._process.pid)], capture_output=True, check=True)
        for pid in children.stdout.split():
            with suppress(ProcessLookupError):
                os.kill(int(pid), number)
