"""QR codes from a camera, a video or pictures; the only file that needs the extra `camera`."""

from __future__ import annotations

import os
import re
from collections.abc import Generator, Iterator
from contextlib import closing, contextmanager, nullcontext, suppress
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING

from assent.cli.offline import screen
from assent.cli.output import Output
from cluster.airgap.collector import Collector
from cluster.airgap.limits import Mixed
from cluster.errors import ConfigError, UsageError

if TYPE_CHECKING:
    from cv2.typing import MatLike

__all__ = ["SUFFIXES", "is_picture", "codes_in", "scan"]

SUFFIXES = (".png", ".jpg", ".jpeg", ".webp")
_PICTURE = re.compile(rb"\x89PNG|\xff\xd8\xff|RIFF....WEBP|....ftyphei", re.DOTALL)
_MAX_PIXELS = 120_000_000
_SHADES = " .:-=+*#"


def is_picture(data: bytes) -> bool:
    """Whether a file begins like a picture."""
    return _PICTURE.match(data) is not None


def codes_in(picture: bytes) -> tuple[str, ...]:
    """What the QR codes in a picture say."""
    _load()
    import cv2
    import numpy

    with _hushed(), suppress(cv2.error):
        grey = cv2.imdecode(numpy.frombuffer(picture, numpy.uint8), cv2.IMREAD_GRAYSCALE)
        if grey is not None:
            return _codes(grey)
    raise UsageError("this picture is damaged, too large, or of another kind; save it as PNG or JPEG")


def scan(output: Output, device: str) -> bytes:
    """Watch until a bundle is whole; at a terminal a rough mirror helps to aim."""
    _load()
    collector, status, said = Collector(), "Show the QR codes to the camera; Ctrl-C gives up.", ""
    is_watched = os.isatty(2)
    with closing(_filmed(device)) as film, screen.own_screen() if is_watched else nullcontext():
        for grey in film:
            for code in _codes(grey):
                collector, status = _seen(collector, code)
                if collector.progress.is_complete:
                    return collector.bundle()
            if is_watched:
                screen.paint([*_mirror(grey), status])
            elif status != said:
                output.talk(said := status)
    seen = collector.progress if collector.progress.have else "no frame of a bundle"
    raise UsageError(f"--camera {device}: the pictures ended with {seen}; try again")


def _seen(collector: Collector, code: str) -> tuple[Collector, str]:
    """A stray code does not end a scan, and the other screen may change its form or size."""
    try:
        progress = collector.add(code)
    except Mixed:
        fresh = Collector()
        return fresh, f"  another series begins: {fresh.add(code)}"
    except UsageError as error:
        return collector, f"  {error}"
    return collector, f"  {progress}" if progress.have else "  this QR code is not part of a bundle"


def _filmed(device: str) -> Generator[MatLike, None, None]:
    import cv2

    is_number = re.fullmatch(r"[0-9]{1,2}", device) is not None
    path = Path(device).resolve()  # a path and nothing else: OpenCV would also open addresses
    if not (is_number or path.is_file() or path.is_char_device()):
        raise ConfigError(f"--camera {device}: there is no such camera or video; give its number or path")
    with _hushed():
        capture = cv2.VideoCapture(
            int(device) if is_number else str(path), cv2.CAP_V4L2 if path.is_char_device() else cv2.CAP_ANY
        )
        # Cameras begin with 640 by 480, which is too little for version 27.
        capture.set(cv2.CAP_PROP_FRAME_WIDTH, 1280)
        capture.set(cv2.CAP_PROP_FRAME_HEIGHT, 720)
    try:
        if not capture.isOpened():
            raise ConfigError(
                f"--camera {device}: cannot be opened; is it a camera that is free, and may you use it?"
            )
        while True:
            with _hushed():
                is_read, picture = capture.read()
            if not is_read:
                return
            yield cv2.cvtColor(picture, cv2.COLOR_BGR2GRAY) if picture.ndim == 3 else picture
    finally:
        capture.release()


def _codes(grey: MatLike) -> tuple[str, ...]:
    import zxingcpp

    return tuple(code.text for code in zxingcpp.read_barcodes(grey, formats=zxingcpp.BarcodeFormat.QRCode))


def _mirror(grey: MatLike) -> list[str]:
    import cv2

    columns, lines = screen.size()
    height = max(1, min(lines - 3, columns // 4, 30))
    small = cv2.resize(grey, (height * 7 // 2, height), interpolation=cv2.INTER_AREA)
    return ["".join(_SHADES[shade // 32] for shade in reversed(row)) for row in small.tolist()]


def _load() -> None:
    os.environ["OPENCV_IO_MAX_IMAGE_PIXELS"] = str(_MAX_PIXELS)
    os.environ["OPENCV_LOG_LEVEL"] = "SILENT"
    try:
        import_module("cv2")
        import_module("zxingcpp")
    except ImportError:
        raise ConfigError(
            "reading QR codes needs the extra `camera`: install from requirements.lock, or bring a file or text"
        ) from None


@contextmanager
def _hushed() -> Iterator[None]:
    """The C libraries complain on descriptor 2 themselves, and a failure must stay one line."""
    kept = os.dup(2)
    try:
        with open(os.devnull, "wb") as nowhere:
            os.dup2(nowhere.fileno(), 2)
        yield
    finally:
        os.dup2(kept, 2)
        os.close(kept)
