"""`make install` installs or upgrades Assent for this user (docs/install.md).

The new environment is built and tried beside the old one, and then takes its path, which service files name.
"""

from __future__ import annotations

import argparse
import fcntl
import os
import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tools.locked import PIP_INSTALL, install_lock, say

ROOT = Path(__file__).resolve().parents[1]
_VENV_ENTRIES = {"bin", "include", "lib", "lib64", "share", "pyvenv.cfg", ".gitignore", ".DS_Store"}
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


def _refuse_foreign(target: Path) -> None:
    entries = set(os.listdir(target)) if target.exists() else set()
    if entries and not _is_installation(target):
        sys.exit(f"{target} is not an installation of Assent; choose another directory with INTO=DIR")
    if foreign := ", ".join(sorted(entries - _VENV_ENTRIES)):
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
        [python, *PIP_INSTALL, "--quiet", "--no-index", "--no-build-isolation", source], check=True
    )
    subprocess.run([python, "-I", "-c", "import cluster.node"], check=True)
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
    parser.add_argument("--camera", type=int, choices=(0, 1))
    parser.add_argument("--wheel", type=_path)
    options = parser.parse_args()
    if options.wheel and not options.wheel.exists():
        sys.exit(f"{options.wheel} does not exist; `make wheel` builds a wheel in dist/")
    target = options.into or default_directory(Path.home()).resolve()
    install(target, camera=options.camera, wheel=options.wheel)
    program = target / "bin" / "assent"
    say(f"installed {program}; restart Assent if it is running")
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
        sys.exit(130)
