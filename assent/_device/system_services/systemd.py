"""Format systemd units. `tools/deploy_units.py` makes the units in `deploy/` from the same settings."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from pathlib import Path

from assent._device.system_services.needs import Needs

__all__ = ["credential_lines", "port_lines", "system_unit", "unit_text", "user_unit"]

_HIDDEN = tuple(map(Path, ("/home", "/root", "/run/user", "/tmp", "/var/tmp")))  # noqa: S108
"""The directories that `ProtectHome=` and `PrivateTmp=` replace with empty ones."""

_LIMITS = {"device": (2048, 256), "client": (2048, 256)}
"""The memory in MiB and the number of threads, for kinds with a wallet service."""

_UNIT = """\
# {heading}
[Unit]
Description={description}
{order}
StartLimitIntervalSec=10min
StartLimitBurst=5

[Service]
Type=exec
UMask=0077
{start}

# Restart after a crash, but not after exit codes 2, 3 and 7: that fixes no bad configuration, full disk or passphrase.
Restart=on-failure
RestartSec=5s
RestartPreventExitStatus=2 3 7

# Keep memory out of core dumps and swap, and limit its size.
LimitCORE=0
LimitMEMLOCK=infinity
# Each connection uses a descriptor. Allow enough that unauthenticated peers cannot lock members out.
LimitNOFILE=8192
# Key derivation uses `assent init --kdf-memory` (default 256 MiB, at most 1 GiB). Each process needs less than 512 MiB.
MemoryMax={memory_mib}M
MemorySwapMax=0
TasksMax={tasks}

# Forbid gaining privileges, and the system calls that Assent does not use.
NoNewPrivileges=yes
{families}
RestrictNamespaces=yes
RestrictRealtime=yes
RestrictSUIDSGID=yes
LockPersonality=yes
# libsecp256k1's callbacks into Python use code that cffi generates at load time.
MemoryDenyWriteExecute=no
KeyringMode=private
SystemCallArchitectures=native
# With Landlock, a coordinator gives up its access to the node's files and to the passphrase.
SystemCallFilter=@system-service landlock_create_ruleset landlock_add_rule landlock_restrict_self
SystemCallFilter=~@privileged @keyring
SystemCallErrorNumber=EPERM
{sandbox}
[Install]
WantedBy={target}.target
"""

_ORDER = """\
Wants=network-online.target
# This waits for a synchronised clock only if a wait service is enabled: `systemctl enable systemd-time-wait-sync`,
# or chrony-wait.
After=network-online.target time-sync.target"""

_FAMILIES = "RestrictAddressFamilies=AF_UNIX AF_INET AF_INET6"
_NODE_FAMILIES = f"""\
# AF_NETLINK is how the kernel reports that this virtual machine was cloned (docs/security/threats.md).
{_FAMILIES} AF_NETLINK"""

_SANDBOX = """
# Allow only the data directory, the network and reading the clock.
CapabilityBoundingSet=
AmbientCapabilities=
ProtectSystem=strict
PrivateTmp=yes
PrivateDevices=yes
DevicePolicy=closed
PrivateUsers=yes
PrivateIPC=yes
PrivateMounts=yes
ProtectProc=invisible
ProcSubset=pid
ProtectClock=yes
ProtectHostname=yes
ProtectKernelLogs=yes
ProtectKernelModules=yes
ProtectKernelTunables=yes
ProtectControlGroups=yes
RemoveIPC=yes
{access}
"""

_HEADING = "Written by `assent service install`. After changing config.yaml or service.yaml, run it again with --force."
_DOCUMENTATION = "# `assent pages run-a-node` is the guide to this service."


def unit_text(
    kind: str, *, heading: str, description: str, order: str, start: str, access: str | None
) -> str:
    """Return a unit with the limits and the hardening that all of Assent's units share.

    Args:
        kind: as in `Needs`.
        order: further lines for `[Unit]`.
        start: the lines that name the user and the command.
        access: the lines that name the files and ports that the sandbox allows. None makes a user unit, which has
            no such sandbox, because a user's systemd may not be allowed to create one.
    """
    memory_mib, tasks = _LIMITS.get(kind, (1536, 64))
    return _UNIT.format(
        heading=heading,
        description=description,
        order=order if access is None else f"{order}\n{_ORDER}",
        start=start,
        memory_mib=memory_mib,
        tasks=tasks,
        families=_NODE_FAMILIES if kind in {"device", "node"} else _FAMILIES,
        sandbox="" if access is None else _SANDBOX.format(access=access),
        target="default" if access is None else "multi-user",
    )


def credential_lines(credential: Path) -> str:
    """Return the lines that have systemd decrypt a passphrase. `%` in the path must be escaped already."""
    return (
        "# The passphrase is encrypted for this machine (systemd-creds) and passed as an open file descriptor, so it "
        "is never\n# in an argument, an environment variable or an unencrypted file on disk.\n"
        f"LoadCredentialEncrypted={credential.name}:{credential}"
    )


def port_lines(ports: Iterable[int]) -> str:
    """Return the lines that forbid listening at any other port."""
    comment = (
        "# Listen at no other port. This needs systemd 249 and cgroup v2, and has no effect without them."
    )
    return "\n".join([comment, *(f"SocketBindAllow=tcp:{port}" for port in ports), "SocketBindDeny=any"])


def user_unit(needs: Needs, credential: Path | None) -> str:
    """Return a unit for `systemctl --user`. With `credential`, the command gets that passphrase."""
    start = _start_lines(needs, credential)
    return unit_text(
        needs.kind,
        heading=_HEADING,
        description=needs.description,
        order=_DOCUMENTATION,
        start=start,
        access=None,
    )


def system_unit(needs: Needs, credential: Path | None, user: str) -> str:
    """Return a sandboxed unit that runs as `user`. With `credential`, the command gets that passphrase."""
    mounts = [f"RequiresMountsFor={_quoted(str(folder))}" for folder in needs.writable]
    return unit_text(
        needs.kind,
        heading=_HEADING,
        description=needs.description,
        order="\n".join([_DOCUMENTATION, *mounts]),
        start=f"User={user}\n{_start_lines(needs, credential)}",
        access="\n".join(["ProtectHome=tmpfs", *_mount_lines(needs), port_lines(needs.ports)]),
    )


def _start_lines(needs: Needs, credential: Path | None) -> str:
    # systemd refuses a program whose path has a quote or a backslash, so a shell always starts it.
    script, lines = 'exec "$$0" "$$@"', []
    if credential is not None:
        script += f' --passphrase-fd 3 3<"$$CREDENTIALS_DIRECTORY/{credential.name}"'
        lines.append(credential_lines(Path(str(credential).replace("%", "%%"))))
    words = " ".join(_quoted(word).replace("$", "$$") for word in needs.command)
    return "\n".join([*lines, f"ExecStart=/bin/sh -c '{script}' {words}"])


def _mount_lines(needs: Needs) -> Iterator[str]:
    writable = _outermost(needs.writable)
    yield from (f"BindPaths={_quoted(str(folder))}" for folder in writable)
    for path in _outermost(path for path in needs.readable if _is_within(path, _HIDDEN)):
        if not _is_within(path, writable):
            # With the dash, a path may be missing, such as that of a backend that is not installed yet.
            yield f"BindReadOnlyPaths={_quoted(f'-{path}')}"


def _outermost(paths: Iterable[Path]) -> list[Path]:
    """Return the paths and the targets of their symbolic links, without those that another one contains."""
    unique = {variant for path in paths for variant in (path, path.resolve())}
    return sorted(path for path in unique if not _is_within(path, unique - {path}))


def _is_within(path: Path, folders: Iterable[Path]) -> bool:
    return any(path.is_relative_to(folder) for folder in folders)


def _quoted(word: str) -> str:
    """Quote one word of a setting, so that systemd neither splits it nor expands specifiers in it."""
    if word.isascii() and word.translate(dict.fromkeys(b"/._-")).isalnum():
        return word
    return '"' + word.replace("\\", "\\\\").replace('"', '\\"').replace("%", "%%") + '"'
