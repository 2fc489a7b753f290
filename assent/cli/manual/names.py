"""Find a page of the manual, a built-in policy or a monitoring file by its present or former name."""

from __future__ import annotations

import re
from pathlib import Path

from assent._device.shipped import shipped

__all__ = ["MOVED_PAGES", "SECTIONS", "all_files", "named"]

SECTIONS = ("start", "guides", "reference", "security", "internals")

_FILES = (
    *(("docs", f"{section}/*.md") for section in SECTIONS),
    ("docs", "README.md"),
    ("configs", "**/*.yaml"),
    ("deploy", "prometheus/*.yml"),
    ("deploy", "grafana/*.json"),
    ("deploy", "Caddyfile"),
)

_MOVED_FOLDERS = {"howto": "guides", "design": "internals"}

MOVED_PAGES = {
    "the-long-way": "start/manual-setup",
    "what-can-be-lost": "guides/recover",
    "design/old-disks": "internals/rollback",
    "design/the-house": "internals/codebase",
    "design/the-safe": "internals/air-gapped-signer",
    "howto/a-dead-coordinator": "guides/restore-a-device",
    "howto/a-disk-dies": "guides/restore-a-device",
    "howto/answer-what-waits": "guides/approve-as-a-person",
    "howto/check-evidence": "guides/audit-a-cluster",
    "howto/dead-phone": "guides/stolen-device",
    "howto/drill": "guides/back-up",
    "howto/every-disk-burns": "guides/all-devices-lost",
    "howto/freeze-everywhere": "guides/stolen-device",
    "howto/lose-a-device-or-person": "guides/recover",
    "howto/many-payees": "guides/allow-a-payee",
    "howto/open-a-channel": "guides/fund-an-lnd-channel",
    "howto/pay-a-batch": "guides/pay-from-a-script",
    "howto/prices": "guides/dashboard",
    "howto/receive-only-shop": "guides/take-payments-in-a-shop",
    "howto/restore-a-channel-member": "guides/recover-channels",
    "howto/the-safe": "guides/air-gapped-signer",
    "howto/two-offline-devices": "guides/air-gapped-signer",
    "howto/upgrade-a-policy": "guides/upgrade",
}
"""The pages that were renamed or merged. Scripts, stored policies and other machines' messages use the old names."""


def all_files() -> dict[str, Path]:
    """Return every file by its full name, such as `guides/pay`, in the order of the sections."""
    return {
        str(path.relative_to(shipped(folder)).with_suffix("")): path
        for folder, pattern in _FILES
        for path in sorted(shipped(folder).glob(pattern))
    }


def named(name: str, files: dict[str, Path]) -> list[str]:
    """Return the full names that `name` can mean, the likeliest first. It may be a path from a page's link."""
    name = re.sub(r"^(\.\.?/)?(docs/|configs/|deploy/)?", "", name)
    if (section := name.removesuffix("/")) in SECTIONS:  # `security` also names a company's policy
        return [*_matching(name, files), f"{section}/README"]
    if name.removesuffix(".md") == "README":
        return ["README"]
    return _matching(name, files) or _matching(_present_name(name), files)


def _matching(name: str, files: dict[str, Path]) -> list[str]:
    return [page for page, path in files.items() if name in {page, page + path.suffix, path.stem, path.name}]


def _present_name(name: str) -> str:
    for old, new in MOVED_PAGES.items():
        if name.removesuffix(".md") in {old, old.rpartition("/")[2]}:
            return new
    folder, slash, rest = name.partition("/")
    return _MOVED_FOLDERS.get(folder, folder) + slash + rest
