"""The programs that the Android build runs, and the Debian packages that have them."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

from phone.build.inputs import BuildError

JDK = "25"
"""Another compiler produces other bytes, and so another hash."""

PACKAGES = {
    "aapt": "aapt",
    "apksigner": "apksigner",
    "java": f"openjdk-{JDK}-jdk-headless",
    "javac": f"openjdk-{JDK}-jdk-headless",
    "mvn": "maven",
    "zipalign": "zipalign",
}


def require(*programs: str) -> None:
    """Raise BuildError, naming all that must be installed, if any of the programs is missing."""
    if absent := [program for program in programs if shutil.which(program) is None]:
        packages = " ".join(sorted({PACKAGES[program] for program in absent}))
        raise BuildError(f"not installed: {', '.join(absent)}; on Debian, run: apt install {packages}")


def require_jdk() -> None:
    """Raise BuildError unless `javac` has the one version that gives the published hash."""
    version = output_of("javac", "-version").stdout.strip()
    if not version.startswith(f"javac {JDK}"):
        raise BuildError(
            f"the build needs javac {JDK}, and found {version or 'an older one'}; "
            f"install {PACKAGES['javac']}, and put it first in PATH"
        )


def output_of(*command: str | Path, cwd: Path | None = None) -> subprocess.CompletedProcess[str]:
    """Run a program, and return its exit code and output."""
    return subprocess.run(command, cwd=cwd, capture_output=True, text=True, check=False)
