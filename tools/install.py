"""`make install` installs or upgrades Assent for this user (docs/start/install.md).

The new environment is built and tried beside the old one, and then takes its path, which service files name.
"""

from __future__ import annotations

import argparse
import csv
import fcntl
import os
import re
import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tools.locked import PIP, install_lock, say

ROOT = Path(__file__).resolve().parents[1]
# Python 3.14 really creates the link `𝜋thon`.
_OF_EVERY_VENV = re.compile(
    r"bin|bin/(python[\d.]*|𝜋thon|[aA]ctivate\S*|deactivate\S*|pydoc.bat|assent|__pycache__)"
    r"|include|include/python[\d.]*"
    r"|lib|lib64|lib(64)?/python[\d.]*|share|share/man|pyvenv\.cfg|\.gitignore|\.lock|CACHEDIR\.TAG|(.*/)?\.DS_Store"
)
_MARK = "assent-install.lock"


def default_directory(home: Path) -> Path:
    """Return ~/assent if Assent is installed there. A new installation avoids it, since a clone has that name."""
    by_hand = home / "assent"
    if _is_installation(by_hand) or (_work_directory(by_hand.resolve()) / _MARK).exists():
        return by_hand
    return home / ".local" / "lib" / "assent"


def install(target: Path, *, camera: bool | None = None, wheel: Path | None = None) -> None:
    """Install Assent in `target`, with the camera if it had it. Exit with `target` unchanged on a failure."""
    _refuse_foreign(target)
    with _workspace(target) as work:
        if wheel is None and _has(target, "assent/shipped/phone"):
            sys.exit(
                f"{target} has the phone app; to keep it, run `make wheel` and add WHEEL=dist/FILE.whl, "
                "or add WHEEL=. to drop it"
            )
        if camera is None:
            camera = _has(target, "cv2")
        lock = ROOT / ("requirements-camera.lock" if camera else "requirements.lock")
        _build(work / "new", lock, wheel or ROOT)
        _relocate(work / "new", target)
        if target.exists():
            _remove(work / "previous")
            target.rename(work / "replaced")
        (work / "new").rename(target)


def link(program: Path, home: Path) -> Path:
    """Link the program into ~/.local/bin unless the name is taken. Return the directory to put on the PATH."""
    command = home / ".local" / "bin" / "assent"
    if not os.path.lexists(command):
        command.parent.mkdir(parents=True, exist_ok=True)
        command.symlink_to(program)
    return command.parent if command.resolve() == program.resolve() else program.parent


def _is_installation(directory: Path) -> bool:
    return (directory / "pyvenv.cfg").is_file() and (directory / "bin" / "assent").is_file()


def _has(environment: Path, package: str) -> bool:
    return any(environment.glob(f"lib/*/site-packages/{package}"))


def _work_directory(target: Path) -> Path:
    return target.parent / f".{target.name}-install"


def _remove(directory: Path) -> None:
    if directory.exists():
        shutil.rmtree(directory)


def _owners_files(environment: Path) -> list[str]:
    """Return what lies in the first two levels and belongs to neither venv nor a package, such as a hook in bin."""
    installed = {
        "/".join(Path(row[0]).parts[3:end])
        for record in environment.glob("lib/*/site-packages/*.dist-info/RECORD")
        for row in csv.reader(record.read_text(encoding="utf-8").splitlines())
        if row and row[0].startswith("../../../")
        for end in (4, 5)
    }
    names = (str(path.relative_to(environment)) for depth in ("*", "*/*") for path in environment.glob(depth))
    foreign = {name for name in names if name not in installed and not _OF_EVERY_VENV.fullmatch(name)}
    return sorted(name for name in foreign if os.path.dirname(name) not in foreign)


def _refuse_foreign(target: Path) -> None:
    if file := next(filter(Path.is_file, (target, *target.parents)), None):
        sys.exit(f"{file} is a file; choose a directory with INTO=DIR")
    if target.exists() and any(target.iterdir()) and not _is_installation(target):
        sys.exit(f"{target} is not an installation of Assent; choose another directory with INTO=DIR")
    if foreign := ", ".join(_owners_files(target)):
        sys.exit(f"{target} also holds {foreign}; move that out, or choose another directory with INTO=DIR")


@contextmanager
def _workspace(target: Path) -> Iterator[Path]:
    work = _work_directory(target)
    work.mkdir(parents=True, exist_ok=True)
    if any(work.iterdir()) and not (work / _MARK).exists():
        sys.exit(f"{work} was not created by `make install`; move it away")
    with (work / _MARK).open("w") as mark:
        try:
            fcntl.flock(mark, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            sys.exit(f"another `make install` is writing {target}; wait until it ends")
        _tidy(work, target)  # after a run that was killed
        try:
            yield work
        finally:
            _tidy(work, target)


def _tidy(work: Path, target: Path) -> None:
    """Put the old environment back unless the new one took its place, and delete an unfinished one."""
    if (work / "replaced").exists():
        (work / "replaced").rename(work / "previous" if target.exists() else target)
    _remove(work / "new")


def _build(environment: Path, lock: Path, source: Path) -> None:
    say(f"creating an environment with {sys.executable}")
    subprocess.run([sys.executable, "-m", "venv", "--prompt", "assent", environment], check=True)
    python = environment / "bin" / "python"
    install_lock(python, lock)
    say("installing Assent")
    # Without an index, pip refuses a wheel whose dependencies the lock does not satisfy.
    subprocess.run(
        [python, *PIP, "install", "--quiet", "--no-index", "--no-build-isolation", source], check=True
    )
    subprocess.run([python, "-I", "-c", "import cluster.signer.node"], check=True)
    subprocess.run([environment / "bin" / "assent", "--version"], check=True)


def _relocate(environment: Path, target: Path) -> None:
    """Rewrite the environment's scripts, which name its absolute path."""
    for script in (environment / "bin").iterdir():
        if script.is_file() and not script.is_symlink():
            script.write_bytes(script.read_bytes().replace(bytes(environment), bytes(target)))


def _path(text: str) -> Path:
    return Path(text).expanduser().resolve()


def main() -> None:
    parser = argparse.ArgumentParser(prog="make install")
    parser.add_argument("--into", type=_path)
    parser.add_argument("--camera")
    parser.add_argument("--wheel", type=_path)
    options = parser.parse_args()
    if options.camera not in {None, "0", "1"}:
        sys.exit(f"CAMERA={options.camera} is not valid; write CAMERA=1 or CAMERA=0")
    if options.wheel and not options.wheel.exists():
        sys.exit(f"{options.wheel} does not exist; `make wheel` builds a wheel in dist/")
    target = options.into or default_directory(Path.home()).resolve()
    was_installed = _is_installation(target)
    install(target, camera={"0": False, "1": True}.get(options.camera), wheel=options.wheel)
    program = target / "bin" / "assent"
    if was_installed:
        say(f"upgraded {program}; restart it if it is running")
    else:
        say(f"installed {program}, as a new installation")
    if (other := shutil.which("assent")) and Path(other).resolve() != program:
        say(f"the command `assent` is {other}, another installation, which was not changed")
    directory = program.parent if options.into else link(program, Path.home())
    if Path(shutil.which("assent") or "").resolve() != program:
        say(
            f'run this, and add it to your shell\'s profile:\n\n    export PATH={shlex.quote(str(directory))}:"$PATH"\n'
        )


if __name__ == "__main__":
    try:
        main()
    except subprocess.CalledProcessError:
        sys.exit("the installation failed as reported above; nothing was replaced")
    except OSError as error:
        sys.exit(f"make install: {error}")
    except KeyboardInterrupt:
        say("\ninterrupted; an earlier installation still works, and `make install` can be run again")
        sys.exit(130)
