"""Checks a libpq connection URL without loading libpq. No error repeats a part of it, which could be a password."""

from __future__ import annotations

import re
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import unquote

__all__ = ["PostgresUrl", "parse_url"]

EXAMPLE = "postgresql://USER@HOST/DATABASE"

FILE_SETTINGS = ("passfile", "sslrootcert", "sslcert", "sslkey", "sslcrl", "sslcrldir")

_SETTINGS = {
    **dict.fromkeys(FILE_SETTINGS, r"/.+"),
    "sslrootcert": r"/.+|system",
    "sslmode": r"disable|allow|prefer|require|verify-ca|verify-full",
    "sslcertmode": r"disable|allow|require",
    "sslnegotiation": r"postgres|direct",
    "sslsni": r"0|1",
    "ssl_min_protocol_version": r"TLSv1\.[0-3]",
    "ssl_max_protocol_version": r"TLSv1\.[0-3]",
    "channel_binding": r"disable|prefer|require",
    "gssencmode": r"disable|prefer|require",
    "target_session_attrs": r"any|read-write|read-only|primary|standby|prefer-standby",
    "connect_timeout": r"[1-9][0-9]?",
    **dict.fromkeys(("keepalives", "keepalives_idle", "keepalives_interval", "keepalives_count"), r"[0-9]+"),
    "tcp_user_timeout": r"[0-9]+",
    **dict.fromkeys(("user", "host", "hostaddr", "port", "dbname", "application_name", "options"), r".+"),
    **dict.fromkeys(("require_auth", "requirepeer", "krbsrvname"), r".+"),
}
"""The settings that hold no secret, and the pattern of each one's value."""

_URL = re.compile(r"postgres(?:ql)?://(?:([^@/?]*)@)?([^@/?]*)(?:/([^@?]*))?(?:\?(.*))?")
_HOST = re.compile(r"(?:\[([^\]]+)\]|([^:\[\]]*))(?::([0-9]{1,5}))?")
_PASSWORD = re.compile(r"://.*:.*@|password\s*=", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class PostgresUrl:
    """A checked URL. `where` is for display, and `settings` has libpq's keywords with their values."""

    where: str
    settings: dict[str, str]

    @property
    def hosts(self) -> list[str]:
        """The names, addresses or socket directories that libpq tries, in order."""
        return self.settings.get("hostaddr", self.settings["host"]).split(",")

    @property
    def files(self) -> dict[str, Path]:
        """The files that the URL names, by setting."""
        paths = {name: Path(self.settings.get(name, "")) for name in FILE_SETTINGS}
        return {name: path for name, path in paths.items() if path.is_absolute()}

    @property
    def secret_files(self) -> tuple[Path, Path]:
        """The password file and the client's TLS key, which libpq seeks in the home directory unless named."""
        return (
            self.files.get("passfile", Path.home() / ".pgpass"),
            self.files.get("sslkey", Path.home() / ".postgresql" / "postgresql.key"),
        )


def parse_url(url: str) -> PostgresUrl:
    """Parse a URL. Raise ValueError if it is invalid, has a password, or lacks the user, host or database."""
    if _PASSWORD.search(unquote(url)):
        raise ValueError(
            "must not contain a password; put it in a password file, and add ?passfile=/path/to/file"
        )
    match = _URL.fullmatch(url)
    if match is None or " " in url or not unquote(url).isprintable():
        raise ValueError(f"is not a valid URL; write {EXAMPLE}")
    user, hosts, database, query = match.groups("")
    settings = {"user": unquote(user), "dbname": unquote(database), **_hosts(hosts), **_query(query)}
    # A service has another user and environment than a shell, so libpq's defaults would name another store.
    if not all((settings["user"], settings["dbname"], *settings["host"].split(","))):
        raise ValueError(f"must name the user, the host and the database; write {EXAMPLE}")
    if not all(port.isdecimal() and 0 < int(port) < 2**16 for port in settings["port"].split(",")):
        raise ValueError("has an invalid port; write a number from 1 to 65535")
    return PostgresUrl(url.partition("?")[0] if user and hosts and database else url, settings)


def _hosts(text: str) -> dict[str, str]:
    hosts = []
    ports = []
    for entry in text.split(","):
        match = _HOST.fullmatch(entry)
        if match is None:
            raise ValueError("has an invalid host; write HOST or HOST:PORT, with commas between several")
        hosts.append(unquote(match[1] or match[2]))
        ports.append(match[3] or "5432")
    return {"host": ",".join(hosts), "port": ",".join(ports)}


def _query(text: str) -> dict[str, str]:
    settings = {}
    for number, pair in enumerate(filter(None, text.split("&")), 1):
        name, _, value = map(unquote, pair.partition("="))
        if name not in _SETTINGS:
            raise ValueError(f"setting {number} after the `?` is not supported; correct or remove it")
        if not re.fullmatch(_SETTINGS[name], value):
            advice = "write an absolute path" if name in FILE_SETTINGS else f"it must match {_SETTINGS[name]}"
            raise ValueError(f"has an invalid {name}; {advice}")
        settings[name] = value
    return settings
