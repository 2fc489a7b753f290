"""Plan and write the files of `assent service install`. Nothing here starts a service."""

from __future__ import annotations

import os
import pwd
import re
import shlex
import subprocess
import unicodedata
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from msgspec import Struct
from msgspec.structs import replace

from assent._device.processes.processes import log_file, parties_of
from assent._device.system_services.detecting import is_run_by_systemd
from assent._device.system_services.launchd import plist_text
from assent._device.system_services.needs import Needs, device_needs, metrics_needs
from assent._device.system_services.systemd import system_unit, user_unit
from cluster.errors import StateError, UsageError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import create_private, environment_path, read_file, write_public
from cluster.process.control_socket import process_at
from cluster.process.settings.config import read_config

__all__ = [
    "RENEW_SERVICE",
    "InstallOptions",
    "ServiceFile",
    "ServicePlan",
    "as_owner",
    "is_installed",
    "plan_services",
    "write_services",
]

USER_CREDENTIALS = Path("/run/systemd/io.systemd.Credentials")
"""Exists if systemd can decrypt a credential for a user's service, which it can since version 256."""

RENEW_SERVICE = (
    "renew the system service's file, which lists its ports (`assent service install --force`, or see `assent pages "
    "upgrade` for a unit from deploy/), and restart the service"
)

_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_-]{0,99}")
_FIRST_UNPRIVILEGED_PORT = 1024
_ENCRYPT_THE_DISK = "encrypt the disk and its backups with a passphrase or PIN"


class InstallOptions(Struct, frozen=True, kw_only=True):
    """The options of `assent service install`. `manager` is `systemd` or `launchd`."""

    manager: str
    system: bool = False
    name: str = ""
    passphrase_file: Path | None = None
    metrics_port: int | None = None
    out: Path | None = None


class ServiceFile(Struct, frozen=True):
    """A unit or a property list, and where it is written."""

    name: str
    path: str
    text: str


class ServicePlan(Struct, frozen=True):
    """The files to write, the shell commands that start the services afterwards, and what the user should know."""

    manager: str
    kind: str
    files: tuple[ServiceFile, ...]
    next_commands: tuple[str, ...]
    notes: tuple[str, ...]


@contextmanager
def as_owner(folder: Path, *, system: bool = True) -> Iterator[None]:
    """Let root act as the owner of `folder`, so that files are checked as a system service will find them."""
    caller = os.geteuid()
    os.seteuid(folder.stat().st_uid if system and caller == 0 and exists(folder) else caller)
    try:
        yield
    finally:
        os.seteuid(caller)


def plan_services(
    datadir: DataDir, options: InstallOptions, check_passphrase: Callable[[], None]
) -> ServicePlan:
    """Describe the services for `datadir`. `check_passphrase` is called if there is a passphrase file.

    Raises:
        UsageError: the options do not fit this system, or a path cannot be written into a service file.
        ClusterError: the settings in `datadir` are invalid, or the passphrase is wrong.
    """
    name = options.name or f"assent-{read_config(datadir).name}-{datadir.network}"
    services = {name: _with_passphrase(device_needs(datadir), options.passphrase_file)}
    if options.metrics_port is not None:
        services[f"{name}-metrics"] = metrics_needs(datadir, options.metrics_port)
    _check_options(options, name)
    _check_paths([*services.values()], options.out or _folder(options), _credential(name, options))
    if options.passphrase_file is not None:
        check_passphrase()
    files = tuple(_file(datadir, options, *service) for service in services.items())
    is_systemd = options.manager == "systemd"
    uses_tpm = is_systemd and options.passphrase_file is None and _has_tpm()
    commands = (
        _systemd_commands(files, options, uses_tpm=uses_tpm)
        if is_systemd
        else _launchd_commands(files, options)
    )
    return ServicePlan(
        options.manager,
        services[name].kind,
        files,
        (*_copy_commands(files, options), *commands),
        tuple(_notes(datadir, options, [*services.values()], uses_tpm=uses_tpm)),
    )


def write_services(datadir: DataDir, plan: ServicePlan, *, force: bool) -> list[str]:
    """Write the files that are missing or, with `force`, different, and return their paths.

    Raises:
        StateError: a different file exists, in which case nothing is written, or a write failed.
    """
    changed = [file for file in plan.files if not _is_written(file)]
    for file in changed:
        if os.path.lexists(file.path) and not force:
            raise StateError(
                f"{file.path}: a different file exists, so nothing was written; compare it with --print, and "
                "replace it with --force or choose another --name",
                code="file-exists",
            )
    for file in changed:
        _make_folder(Path(file.path).parent)
        write_public(Path(file.path), file.text.encode(), replace=force)
    if plan.manager == "launchd":
        with as_owner(datadir.root):
            create_private(log_file(datadir))  # launchd would create it for all to read
    return [file.path for file in changed]


def is_installed(datadir: DataDir) -> bool:
    """Return True if a service file in a standard place names this device's directory, or systemd runs the device."""
    managers = ("systemd", "launchd")
    folders = [
        _folder(InstallOptions(manager=m, system=system)) for m in managers for system in (False, True)
    ]
    patterns = ("*.service", "*.wants/*@*.service", "*.plist")
    for file in (file for folder in folders for pattern in patterns for file in folder.glob(pattern)):
        with suppress(OSError):
            instance = os.fsencode(file.stem.partition("@")[2])  # as in assent@alice.service
            text = file.read_bytes().replace(b"%i", instance or b"%i")
            if b"--datadir" in text and bytes(datadir.root) in text:
                return True
    return is_run_by_systemd(datadir)


def _has_tpm() -> bool:
    try:
        asked = subprocess.run(["systemd-creds", "has-tpm2"], capture_output=True, timeout=10, check=False)
    except (OSError, subprocess.TimeoutExpired):
        return False
    return asked.returncode == 0


def _is_written(file: ServiceFile) -> bool:
    return os.path.isfile(file.path) and read_file(Path(file.path)) == file.text.encode()


def _make_folder(folder: Path) -> None:
    try:
        folder.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        reason = (error.strerror or "").lower()
        raise StateError(f"{folder}: cannot create the directory ({reason})", code="write-failed") from None


def _with_passphrase(needs: Needs, file: Path | None) -> Needs:
    if file is None:
        return needs
    command = (*needs.command, "--passphrase-file", str(file))
    return replace(needs, command=command, readable=(*needs.readable, file))


def _check_options(options: InstallOptions, name: str) -> None:
    if not _NAME.fullmatch(name):
        raise UsageError(
            f"invalid name {name[:100]!r}: use at most 100 letters, digits, - and _", code="invalid-name"
        )
    if options.passphrase_file is not None:
        return
    if options.manager == "launchd":
        raise UsageError(
            "launchd cannot store a passphrase; give --passphrase-file", code="passphrase-required"
        )
    if not options.system and not exists(USER_CREDENTIALS):
        raise UsageError(
            "this machine cannot encrypt a passphrase for a user's service, which needs systemd 256; "
            "run this as root with --system and --datadir, or give --passphrase-file",
            code="passphrase-required",
        )


def _check_paths(services: Sequence[Needs], *more: Path) -> None:
    """Refuse line breaks, which would start a setting of their own, and other bytes that a file cannot hold."""
    words = [word for needs in services for word in (*needs.command, *needs.writable, *needs.readable)]
    for word in (*words, *more):
        text = f"{word}{word.resolve() if isinstance(word, Path) else ''}"
        if any(unicodedata.category(char) in {"Cc", "Cs", "Cn", "Zl", "Zp"} for char in text):
            raise UsageError(
                f"{word}: a service file cannot name a path with a line break, a control character or invalid "
                "UTF-8; rename it",
                code="invalid-path",
            )


def _config_home() -> Path:
    value = os.environ.get("XDG_CONFIG_HOME")
    return environment_path("XDG_CONFIG_HOME", value) if value else Path.home() / ".config"


def _folder(options: InstallOptions) -> Path:
    """Return the directory in which the service manager looks for files."""
    if options.manager == "launchd":
        return Path("/Library/LaunchDaemons") if options.system else Path.home() / "Library/LaunchAgents"
    return Path("/etc/systemd/system") if options.system else _config_home() / "systemd/user"


def _credential(name: str, options: InstallOptions) -> Path:
    return (Path("/etc") if options.system else _config_home()) / "credstore.encrypted" / f"{name}.passphrase"


def _user() -> str:
    try:
        name = pwd.getpwuid(os.geteuid()).pw_name
    except KeyError:
        name = ""
    return name if re.fullmatch(r"[\w.@-]+", name) else str(os.geteuid())


def _file(datadir: DataDir, options: InstallOptions, name: str, needs: Needs) -> ServiceFile:
    if options.manager == "launchd":
        suffix, text = (
            "plist",
            plist_text(needs, name, log_file(datadir), _user() if options.system else None),
        )
    else:
        is_encrypted = options.passphrase_file is None and needs.kind != "metrics"
        credential = _credential(name, options) if is_encrypted else None
        suffix = "service"
        text = system_unit(needs, credential, _user()) if options.system else user_unit(needs, credential)
    return ServiceFile(name, str((options.out or _folder(options)) / f"{name}.{suffix}"), text)


def _copy_commands(files: Sequence[ServiceFile], options: InstallOptions) -> Iterator[str]:
    folder = _folder(options)
    if options.out not in (None, folder):
        yield shlex.join(["mkdir", "-p", str(folder)])
        yield shlex.join(["install", "-m", "644", *(file.path for file in files), str(folder)])


def _systemd_commands(
    files: Sequence[ServiceFile], options: InstallOptions, *, uses_tpm: bool
) -> Iterator[str]:
    scope, names = [] if options.system else ["--user"], [file.name for file in files]
    if options.passphrase_file is None:
        credential = _credential(names[0], options)
        # Without a named key, systemd falls back in silence on a key that is on the same disk.
        # Before 258 it seals to PCR 7, which stops no thief and changes with Secure Boot's lists. No boot changes
        # PCR 23. An empty list would say the same, but systemd 252 cannot decrypt what it seals with that.
        key = ["--with-key=host+tpm2", "--tpm2-pcrs=23"] if uses_tpm and options.system else []
        encrypt = ["systemd-creds", "encrypt", *key, *scope, "--name", credential.name, "-", str(credential)]
        yield shlex.join(["install", "-d", "-m", "700", str(credential.parent)])
        yield f"systemd-ask-password -n | {shlex.join(encrypt)}"
    yield shlex.join(["systemctl", *scope, "daemon-reload"])
    yield shlex.join(["systemctl", *scope, "enable", *names])
    yield shlex.join(["systemctl", *scope, "restart", *names])  # unlike `start`, this applies a changed unit
    if not options.system:
        yield shlex.join(["loginctl", "enable-linger", _user()])


def _launchd_commands(files: Sequence[ServiceFile], options: InstallOptions) -> Iterator[str]:
    domain = "system" if options.system else f"gui/{os.geteuid()}"
    for file in files:
        yield shlex.join(["launchctl", "bootstrap", domain, str(_folder(options) / Path(file.path).name)])


def _notes(
    datadir: DataDir, options: InstallOptions, services: Sequence[Needs], *, uses_tpm: bool
) -> Iterator[str]:
    if uses_tpm and options.system:
        yield (
            "the passphrase will be sealed to this machine's TPM, so a copy of the disk cannot open this device's "
            f"keys, but root or a thief of the whole machine can; {_ENCRYPT_THE_DISK}; keep the passphrase, because "
            "clearing the TPM locks the credential; systemd's notice that the PCR policy is not enforced is expected"
        )
    elif uses_tpm:
        yield (
            "systemd will keep the passphrase encrypted, but whoever has this whole machine can decrypt it; only "
            "--system makes sure that a copy of the disk is not enough, and that no Secure Boot update locks the "
            f"credential; {_ENCRYPT_THE_DISK}"
        )
    elif options.passphrase_file is None:
        yield (
            "systemd finds no usable TPM, so the key that encrypts the passphrase is on this disk: any copy of the "
            f"disk holds this device's keys, including a node's share; {_ENCRYPT_THE_DISK}"
        )
    else:
        yield (
            f"the passphrase stays unencrypted in {options.passphrase_file}: root, any program of {_user()} and any "
            f"copy of this disk can then use this device's keys; keep the file out of backups, and {_ENCRYPT_THE_DISK}"
        )
    if options.metrics_port is not None:
        yield f"Prometheus needs the bearer token that the metrics' service writes to {datadir.metrics_token_file}"
    if os.geteuid() == 0:
        yield "the service will run as root, who owns the data directory; a user of its own is safer"
    if options.manager == "systemd" and not options.system:
        yield "a user's service can read all of that user's files; --system adds a sandbox"
    if low := [port for needs in services for port in needs.ports if 0 < port < _FIRST_UNPRIVILEGED_PORT]:
        yield f"the service has no privileges, so it may be unable to listen at port {low[0]}"
    if any(process_at(party.control_socket) for party in parties_of(datadir).values()):
        yield "this device is running; unless a service started it, run `assent stop` first"
