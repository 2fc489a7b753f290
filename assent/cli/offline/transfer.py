"""How a command gives a bundle to a person and takes one from them: file, text, QR codes, camera."""

from __future__ import annotations

import os
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import wraps
from pathlib import Path

import click

from assent.cli.call import Call
from assent.cli.offline import camera, screen
from assent.cli.offline import removable_media as stick
from cluster.airgap import armour
from cluster.airgap.collector import Collector
from cluster.airgap.limits import MAGIC, TooManyFrames
from cluster.airgap.page import BEGINNING, page
from cluster.airgap.qr import LARGEST
from cluster.airgap.series import FORMS, series
from cluster.errors import UsageError, one_line
from cluster.settings.brought import STANDARD_INPUT, read_brought

__all__ = ["Giving", "giving_options", "give", "Taking", "taking_options", "take"]

_MAX_FILE_BYTES = 32 * 1024**2
"""A photograph, or the largest bundle as text in UTF-16."""
_PATH = click.Path(path_type=Path)


@dataclass(frozen=True, slots=True)
class Giving:
    """The ways in which a bundle is to leave; with none of them it becomes a file in the current directory."""

    out: Path | None = None
    qr: str | None = None
    page: Path | None = None
    text: bool = False


def giving_options(command: Callable[..., None]) -> Callable[..., None]:
    """Give a command the keyword `giving`; a way that cannot work is refused before the command begins."""

    @click.option(
        "--out", type=_PATH, metavar="FILE", help="Write the bundle to this file, or into this folder."
    )
    @click.option(
        "--qr",
        type=click.Choice(tuple(FORMS), case_sensitive=False),
        is_flag=False,
        flag_value="bbqr",
        help="Show it as animated QR codes, until a key is pressed (alone: bbqr).",
    )
    @click.option("--page", type=_PATH, metavar="FILE.html", help="Write a page that shows the QR codes.")
    @click.option("--text", is_flag=True, help="Print it as text for pasting.")
    @wraps(command)
    def wrapped(
        *given: object, out: Path | None, qr: str | None, page: Path | None, text: bool, **options: object
    ) -> None:
        if STANDARD_INPUT in (out, page):
            raise UsageError("--out and --page need the name of a file; --text prints the bundle")
        if out is not None and out == page:
            raise UsageError("--out and --page name the same file; give each its own")
        if out is not None and not out.is_dir():
            stick.check_place(out, MAGIC)
        if page is not None:
            stick.check_place(page, BEGINNING.encode())
        if qr is not None:
            screen.check_terminal()
        command(*given, giving=Giving(out, qr, page, text), **options)

    return wrapped


def give(call: Call, giving: Giving, bundle: bytes, default_name: str) -> dict[str, object]:
    """Write or show a bundle in every way that was asked for.

    Returns:
        `size_bytes`; `form`, `qr_version` and `frames` (None where they would be too many); and `file`, `page` and
        `text`, each where it was made. Without `--json` the text is printed here.
    """
    form, count, fit = giving.qr or "bbqr", None, "too many for QR codes"
    with suppress(TooManyFrames):
        count = series(bundle, form, LARGEST).count
        fit = f"{count} {FORMS[form]} frame{'s' * (count > 1)} at full size"
    call.output.talk(f"The bundle has {len(bundle):,} bytes: {fit}.")
    facts: dict[str, object] = {
        "size_bytes": len(bundle),
        "form": form,
        "qr_version": LARGEST,
        "frames": count,
    }
    if giving.out is not None or giving == Giving():
        place = giving.out or Path()
        file = place / default_name if place.is_dir() else place
        stick.write(file, bundle, beginning=MAGIC)
        call.output.talk(f"It is written to {one_line(str(file))}.")
        facts["file"] = str(file)
    if giving.page is not None:
        stick.write(giving.page, page(bundle, default_name).encode(), beginning=BEGINNING.encode())
        call.output.talk(f"Open {one_line(str(giving.page))} in a browser to show its QR codes.")
        facts["page"] = str(giving.page)
    if giving.text:
        facts["text"] = armour.write(bundle)
        if not call.output.as_json:
            print(facts["text"], end="", flush=True)
    if giving.qr is not None:
        if count is None:
            raise TooManyFrames
        shown = screen.animate(bundle, form)
        facts.update(qr_version=shown.version, frames=shown.count)
    return facts


@dataclass(frozen=True, slots=True)
class Taking:
    """Where a bundle comes from; with neither it is pasted or piped."""

    sources: tuple[Path, ...] = ()
    camera: str | None = None


def taking_options(command: Callable[..., None]) -> Callable[..., None]:
    """Give a command the keyword `taking`."""

    @click.argument("source", nargs=-1, type=click.Path(path_type=Path, allow_dash=True))
    @click.option(
        "--camera",
        is_flag=False,
        flag_value="0",
        metavar="[DEVICE]",
        help="Read QR codes with a camera: its number or path, or a video file (alone: the first camera).",
    )
    @wraps(command)
    def wrapped(*given: object, source: tuple[Path, ...], camera: str | None, **options: object) -> None:
        if source and camera is not None:
            raise UsageError("give either SOURCE or --camera, not both")
        command(*given, taking=Taking(source, camera), **options)

    return wrapped


def take(call: Call, taking: Taking) -> bytes:
    """The bundle that a person brings, in whatever form; the caller checks its checksum."""
    if taking.camera is not None:
        return camera.scan(call.output, taking.camera)
    sources = taking.sources or (STANDARD_INPUT,)
    if sources == (STANDARD_INPUT,) and os.isatty(0):
        return screen.pasted(call.output, max_bytes=_MAX_FILE_BYTES)
    collector = Collector()
    for file in (file for source in sources for file in _files(source)):
        data = read_brought(file, max_bytes=_MAX_FILE_BYTES)
        try:
            for brought in camera.codes_in(data) if camera.is_picture(data) else (data,):
                collector.add(brought)
        except UsageError as error:
            raise _named(file, error) from None
    try:
        return collector.bundle()
    except UsageError as error:
        raise (_named(sources[0], error) if len(sources) == 1 else error) from None


def _named(source: Path, error: UsageError) -> UsageError:
    return UsageError(f"{'standard input' if source == STANDARD_INPUT else source}: {error}")


def _files(source: Path) -> list[Path]:
    if source == STANDARD_INPUT or not source.is_dir():
        return [source]
    # macOS leaves a hidden twin of each file on a stick.
    pictures = [one for one in source.glob("[!.]*") if one.suffix.lower() in camera.SUFFIXES]
    if not pictures:
        raise UsageError(f"{source}: this folder has no PNG, JPEG or WebP pictures; name the bundle's file")
    return sorted(pictures)
