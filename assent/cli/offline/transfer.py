"""Write and read the bundles exchanged with an air-gapped signer: as a file, as text, or as QR codes."""

from __future__ import annotations

import os
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import wraps
from pathlib import Path

import click

from assent.cli.common.call import Call
from assent.cli.drive import removable_media
from assent.cli.offline import camera, screen
from cluster.errors import UsageError, one_line
from cluster.features.airgap.encodings import armour
from cluster.features.airgap.encodings.collector import Collector
from cluster.features.airgap.encodings.limits import MAGIC, TooManyFrames
from cluster.features.airgap.encodings.page import BEGINNING, page
from cluster.features.airgap.encodings.qr import LARGEST
from cluster.features.airgap.encodings.series import FORMS, series
from cluster.io.presence import is_dir, paths_in
from cluster.io.settings.user_files import STANDARD_INPUT, read_user_file

__all__ = ["Giving", "giving_options", "give", "Taking", "taking_options", "take"]

_MAX_FILE_BYTES = 32 * 1024**2
"""The size limit of an input file. It fits a photograph of a QR code, or the largest bundle as text."""
_PATH = click.Path(path_type=Path)


@dataclass(frozen=True, slots=True)
class Giving:
    """The output options for data that crosses the air gap: a file, QR codes, an HTML page or text.

    If none is set, the data goes to a file in the current directory.
    """

    out: Path | None = None
    qr: str | None = None
    page: Path | None = None
    text: bool = False


def giving_options(command: Callable[..., None]) -> Callable[..., None]:
    """Add the output options `--out`, `--qr`, `--page` and `--text` to an `assent offline` command.

    The command receives their values together in its `giving` parameter. An unwritable file or an unsuitable
    terminal raises an error before the command runs.
    """

    @click.option(
        "--out",
        type=_PATH,
        metavar="FILE",
        help="File or folder in which to write the data to carry across the air gap (default: the current folder).",
    )
    @click.option(
        "--qr",
        type=click.Choice(tuple(FORMS), case_sensitive=False),
        is_flag=False,
        flag_value="bbqr",
        help=(
            "Show the data to carry across the air gap as animated QR codes, until a key is pressed. The "
            "optional value is the QR format (default: bbqr)."
        ),
    )
    @click.option(
        "--page",
        type=_PATH,
        metavar="FILE.html",
        help="Write an HTML file that shows the data to carry across the air gap as QR codes.",
    )
    @click.option(
        "--text",
        is_flag=True,
        help="Print the data to carry across the air gap as text, to paste on the other device.",
    )
    @wraps(command)
    def wrapped(
        *given: object, out: Path | None, qr: str | None, page: Path | None, text: bool, **options: object
    ) -> None:
        if STANDARD_INPUT in (out, page):
            raise UsageError("--out and --page need a file name; use --text to print the bundle")
        if out is not None and out == page:
            raise UsageError(
                "--out and --page name the same file; use a different file for each",
                code="conflicting-options",
            )
        if out is not None and is_dir(out):
            removable_media.check_folder(out)
        elif out is not None:
            removable_media.check_writable(out, MAGIC)
        if page is not None:
            removable_media.check_writable(page, BEGINNING.encode())
        if qr is not None:
            screen.check_terminal()
        command(*given, giving=Giving(out, qr, page, text), **options)

    return wrapped


def give(call: Call, giving: Giving, bundle: bytes, default_name: str) -> dict[str, object]:
    """Output data that must cross the air gap, in each form that the user chose: file, HTML page, text or QR
    codes.

    Return fields for the command's JSON result. `size_bytes`, `form`, `qr_version` and `frames` describe the
    data and its QR encoding; `frames` is None if the data is too large for QR codes. `file`, `page` and `text`
    are present if that form was produced. With `--json`, the text is only returned, not printed.
    """
    form, count, frames_text = giving.qr or "bbqr", None, "too large for QR codes"
    with suppress(TooManyFrames):
        count = series(bundle, form, LARGEST).count
        frames_text = f"{count} {FORMS[form]} frame{'s' * (count > 1)} at full size"
    call.output.talk(f"The bundle is {len(bundle):,} bytes: {frames_text}.")
    facts: dict[str, object] = {
        "size_bytes": len(bundle),
        "form": form,
        "qr_version": LARGEST,
        "frames": count,
    }
    if giving.out is not None or giving == Giving():
        target = giving.out or Path()
        file = target / default_name if is_dir(target) else target
        removable_media.write(file, bundle, beginning=MAGIC)
        call.output.talk(f"Wrote the bundle to {one_line(str(file))}.")
        facts["file"] = str(file)
    if giving.page is not None:
        removable_media.write(giving.page, page(bundle, default_name).encode(), beginning=BEGINNING.encode())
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
    """The input options for data that crosses the air gap: files or a camera. If neither is set, stdin is read."""

    sources: tuple[Path, ...] = ()
    camera: str | None = None


def taking_options(command: Callable[..., None]) -> Callable[..., None]:
    """Add the input argument SOURCE and the option `--camera` to an `assent offline` command.

    The command receives their values together in its `taking` parameter.
    """

    @click.argument("source", nargs=-1, type=click.Path(path_type=Path, allow_dash=True))
    @click.option(
        "--camera",
        is_flag=False,
        flag_value="0",
        metavar="[DEVICE]",
        help=(
            "Scan QR codes with a camera. DEVICE is a camera's number or path, or a video file (default: the "
            "first camera)."
        ),
    )
    @wraps(command)
    def wrapped(*given: object, source: tuple[Path, ...], camera: str | None, **options: object) -> None:
        if source and camera is not None:
            raise UsageError("give either SOURCE or --camera, not both", code="conflicting-options")
        command(*given, taking=Taking(source, camera), **options)

    return wrapped


def take(call: Call, taking: Taking) -> bytes:
    """Read data that crossed the air gap, from files, images, a camera or stdin. The caller verifies its checksum."""
    if taking.camera is not None:
        return camera.scan(call.output, taking.camera)
    sources = taking.sources or (STANDARD_INPUT,)
    if sources == (STANDARD_INPUT,) and os.isatty(0):
        return screen.pasted(call.output, max_bytes=_MAX_FILE_BYTES)
    collector = Collector()
    for file in (file for source in sources for file in _files(source)):
        data = read_user_file(file, max_bytes=_MAX_FILE_BYTES)
        try:
            for part in camera.codes_in(data) if camera.is_picture(data) else (data,):
                collector.add(part)
        except UsageError as error:
            raise _with_source(file, error) from None
    try:
        return collector.bundle()
    except UsageError as error:
        raise (_with_source(sources[0], error) if len(sources) == 1 else error) from None


def _with_source(source: Path, error: UsageError) -> UsageError:
    return UsageError(f"{'standard input' if source == STANDARD_INPUT else source}: {error}", code=error.code)


def _files(source: Path) -> list[Path]:
    if source == STANDARD_INPUT or not is_dir(source):
        return [source]
    # Skip hidden files: macOS writes a `._NAME` companion for each file on a USB drive.
    pictures = [file for file in paths_in(source, "[!.]*") if file.suffix.lower() in camera.SUFFIXES]
    if not pictures:
        fault = (
            "give the path of one bundle file in this folder"
            if any(paths_in(source, "[!.]*.bundle"))
            else "it has no bundle or QR image; check the drive, or write one there on the other device with --out"
        )
        raise UsageError(f"{source}: {fault}", code="no-images")
    return sorted(pictures)
