"""`assent pages` and `assent completion`: the manual, the built-in policies and shell completion."""

from __future__ import annotations

from pathlib import Path

import click
from click.shell_completion import get_completion_class

from assent._device.shipped import shipped
from assent.cli.call import Call, common
from cluster.errors import UsageError
from policy.profile.wording import shown

__all__ = ["completion", "pages"]

SHELLS = ("bash", "zsh", "fish")

_FILES = (
    ("docs", "*.md"),
    ("configs", "*.yaml"),
    ("deploy", "prometheus/*.yml"),
    ("deploy", "grafana/*.json"),
)

MOVED_PAGES = {
    "the-long-way": "manual-setup",
    "design/old-disks": "design/rollback",
    "design/the-house": "design/codebase",
    "design/the-safe": "design/air-gapped-signer",
    "howto/many-payees": "howto/allow-a-payee",
    "howto/pay-a-batch": "howto/pay",
    "howto/receive-only-shop": "howto/take-payments-in-a-shop",
    "howto/the-safe": "howto/air-gapped-signer",
    "howto/two-offline-devices": "howto/air-gapped-signer",
}
"""Maps the manual's old page names to current ones, because scripts and older releases' messages use the old names."""


@click.command()
@common
@click.argument("name", default="")
def pages(call: Call, *, name: str) -> None:
    """Print the manual page, built-in policy or monitoring file called NAME. Without NAME, list them all.

    \b
    Examples:
      assent pages tutorial
      assent pages home.yaml
      assent pages alerts.yml
    """
    files = {
        str(path.relative_to(shipped(folder)).with_suffix("")): path
        for folder, kind in _FILES
        for path in sorted(shipped(folder).rglob(kind))
    }
    if not name:
        call.output.give({"pages": list(files)}, "\n".join(files))
        return
    matches = _matching(name, files) or _matching(_current_name(name), files)
    if not matches:
        raise UsageError(f"no such page: {shown(name, 80)}; `assent pages` lists them", code="unknown-page")
    # On a name clash, prefer the top-level page: nested pages can be asked for by path, and policies by
    # extension.
    first, *others = sorted(matches, key=lambda known: (files[known].suffix != ".md", "/" in known))
    text = files[first].read_text(encoding="utf-8")
    call.output.give({"page": name, "text": text}, text)
    for other in others:
        call.output.talk(
            f"another page has this name too: `assent pages {other if '/' in other else files[other].name}`"
        )


def _matching(name: str, files: dict[str, Path]) -> list[str]:
    return [page for page, path in files.items() if name in {page, page.rpartition("/")[2], path.name}]


def _current_name(name: str) -> str:
    stem = name.removesuffix(".md")
    return next((new for old, new in MOVED_PAGES.items() if stem in {old, old.rpartition("/")[2]}), name)


@click.command()
@click.argument("shell", type=click.Choice(SHELLS))
def completion(shell: str) -> None:
    """Print the completion script for SHELL.

    For bash, add `eval "$(assent completion bash)"` to ~/.bashrc.
    """
    completion_class = get_completion_class(shell)
    assert completion_class is not None  # click supports all three
    print(completion_class(click.Command("assent"), {}, "assent", "_ASSENT_COMPLETE").source())
