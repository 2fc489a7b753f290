"""Read QR codes from a camera, a video or image files. Only this module needs the `camera` extra."""

from __future__ import annotations

import os
import re
from collections.abc import Generator, Iterator
from contextlib import closing, contextmanager, nullcontext, suppress
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING

from assent.cli.common.output import Output
from assent.cli.offline import screen
from cluster.errors import ConfigError, UsageError
from cluster.features.airgap.encodings.collector import Collector
from cluster.features.airgap.encodings.limits import Mixed
from cluster.io.presence import is_file

if TYPE_CHECKING:
    from cv2.typing import MatLike

__all__ = ["SUFFIXES", "is_picture", "codes_in", "scan"]

SUFFIXES = (".png", ".jpg", ".jpeg", ".webp")
_PICTURE = re.compile(rb"\x89PNG|\xff\xd8\xff|RIFF....WEBP|....ftyphei", re.DOTALL)
_MAX_PIXELS = 120_000_000
_SHADES = " .:-=+*#"


def is_picture(data: bytes) -> bool:
    """Return True if the data starts with the signature of a PNG, JPEG, WebP or HEIC image."""
    return _PICTURE.match(data) is not None


def codes_in(picture: bytes) -> tuple[str, ...]:
    """Return the text of each QR code in an image. Raise UsageError if the image cannot be decoded."""
    _import_libraries()
    import cv2
    import numpy

    with _stderr_silenced(), suppress(cv2.error):
        grey = cv2.imdecode(numpy.frombuffer(picture, numpy.uint8), cv2.IMREAD_GRAYSCALE)
        if grey is not None:
            return _codes(grey)
    raise UsageError(
        "cannot decode this image: it is damaged, too large or in an unsupported format; save it as PNG or JPEG",
        code="image-unreadable",
    )


def scan(output: Output, device: str) -> bytes:
    """Read a bundle (data to or from an air-gapped signer) from a camera that films its animated QR codes.

    Return the bundle once all frames are read. On a terminal, show a camera preview meanwhile.
    """
    _import_libraries()
    collector, status, printed = Collector(), "Show the QR codes to the camera. Press Ctrl-C to cancel.", ""
    is_terminal = os.isatty(2)
    with closing(_video_frames(device)) as frames, screen.own_screen() if is_terminal else nullcontext():
        for grey in frames:
            for code in _codes(grey):
                collector, status = _add_code(collector, code)
                if collector.progress.is_complete:
                    return collector.bundle()
            if is_terminal:
                screen.paint([*_preview(grey), status])
            elif status != printed:
                output.talk(printed := status)
    collected = collector.progress if collector.progress.have else "no frame of a bundle"
    raise UsageError(
        f"--camera {device}: the video ended with {collected}; try again", code="bundle-incomplete"
    )


def _add_code(collector: Collector, code: str) -> tuple[Collector, str]:
    """Add one scanned QR code to the frames gathered in `collector`. Return the collector and a progress line.

    Unrelated codes are ignored. If the code belongs to a different animation, return a new collector, because
    the sender may have changed the format or size.
    """
    try:
        progress = collector.add(code)
    except Mixed:
        fresh = Collector()
        return fresh, f"  starting a new series of frames: {fresh.add(code)}"
    except UsageError as error:
        return collector, f"  {error}"
    return collector, f"  {progress}" if progress.have else "  this QR code is not part of a bundle"


def _video_frames(device: str) -> Generator[MatLike]:
    import cv2

    is_number = re.fullmatch(r"[0-9]{1,2}", device) is not None
    path = Path(device).resolve()  # accept only local paths: OpenCV would also open URLs
    if not (is_number or is_file(path) or path.is_char_device()):
        raise ConfigError(
            f"--camera {device}: no such camera or video file; give a camera's number or a path",
            code="camera-missing",
        )
    with _stderr_silenced():
        capture = cv2.VideoCapture(
            int(device) if is_number else str(path), cv2.CAP_V4L2 if path.is_char_device() else cv2.CAP_ANY
        )
        # Cameras default to 640 by 480 pixels, too few for a version 27 QR code.
        capture.set(cv2.CAP_PROP_FRAME_WIDTH, 1280)
        capture.set(cv2.CAP_PROP_FRAME_HEIGHT, 720)
    try:
        if not capture.isOpened():
            raise ConfigError(
                f"--camera {device}: cannot open the camera; check its permissions and that no other program uses it",
                code="camera-unavailable",
            )
        while True:
            with _stderr_silenced():
                is_read, picture = capture.read()
            if not is_read:
                return
            yield cv2.cvtColor(picture, cv2.COLOR_BGR2GRAY) if picture.ndim == 3 else picture
    finally:
        capture.release()


def _codes(grey: MatLike) -> tuple[str, ...]:
    import zxingcpp

    return tuple(code.text for code in zxingcpp.read_barcodes(grey, formats=zxingcpp.BarcodeFormat.QRCode))


def _preview(grey: MatLike) -> list[str]:
    import cv2

    columns, lines = screen.size()
    height = max(1, min(lines - 3, columns // 4, 30))
    small = cv2.resize(grey, (height * 7 // 2, height), interpolation=cv2.INTER_AREA)
    return ["".join(_SHADES[shade // 32] for shade in reversed(row)) for row in small.tolist()]


def _import_libraries() -> None:
    os.environ["OPENCV_IO_MAX_IMAGE_PIXELS"] = str(_MAX_PIXELS)
    os.environ["OPENCV_LOG_LEVEL"] = "SILENT"
    try:
        import_module("cv2")
        import_module("zxingcpp")
    except ImportError:
        raise ConfigError(
            "reading QR codes needs the `camera` extra; add it with `make install CAMERA=1`, or use a file or text",
            code="missing-extra",
        ) from None


@contextmanager
def _stderr_silenced() -> Iterator[None]:
    """Discard what the C libraries write to file descriptor 2, so that an error stays a single line."""
    stderr = os.dup(2)
    try:
        with open(os.devnull, "wb") as null:
            os.dup2(null.fileno(), 2)
        yield
    finally:
        os.dup2(stderr, 2)
        os.close(stderr)
