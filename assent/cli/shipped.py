"""What comes with the program: its pages, its ready profiles, and the completion for the shell."""

from __future__ import annotations

from pathlib import Path

import click
from click.shell_completion import get_completion_class

from assent.cli.call import Call, common
from cluster.errors import UsageError
from policy.profile.wording import shown

__all__ = ["completion", "pages", "shipped"]

SHELLS = ("bash", "zsh", "fish")


def shipped(folder: str) -> Path:
    """`docs` or `configs`: in a clone they stand at the top, in an installed program inside it."""
    home = Path(__file__).resolve().parents[2]
    inside = home / "assent" / "shipped" / folder
    return inside if inside.is_dir() else home / folder


@click.command()
@common
@click.argument("name", default="")
def pages(call: Call, *, name: str) -> None:
    """Print a page of the manual by its NAME, or a ready profile; without one, list them."""
    found = {
        str(path.relative_to(shipped(folder)).with_suffix("")): path
        for folder, kind in (("docs", "*.md"), ("configs", "*.yaml"))
        for path in sorted(shipped(folder).rglob(kind))
    }
    if not name:
        call.output.give({"pages": list(found)}, "\n".join(found))
        return
    fitting = [known for known, path in found.items() if name in {known, known.rpartition("/")[2], path.name}]
    if not fitting:
        raise UsageError(f"there is no page {shown(name, 80)}: `assent pages` lists them")
    # A page at the top has no longer name, so it comes first; a profile can be asked for by its ending.
    first, *others = sorted(fitting, key=lambda known: (found[known].suffix != ".md", "/" in known))
    text = found[first].read_text(encoding="utf-8")
    call.output.give({"page": name, "text": text}, text)
    for other in others:
        call.output.talk(f"also of this name: `assent pages {other if '/' in other else found[other].name}`")


@click.command()
@click.argument("shell", type=click.Choice(SHELLS))
def completion(shell: str) -> None:
    """Print what makes SHELL complete commands and options: `eval "$(assent completion bash)"` in ~/.bashrc."""
    known = get_completion_class(shell)
    assert known is not None  # click has all three
    print(known(click.Command("assent"), {}, "assent", "_ASSENT_COMPLETE").source())
