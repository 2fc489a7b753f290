"""Builds the unsigned package. The same sources and tools give the same bytes, in any folder and at any time."""

from __future__ import annotations

import re
import shutil
import tomllib
import zipfile
from pathlib import Path
from tempfile import TemporaryDirectory

from phone.build.android.jars import fetched, sha256_of
from phone.build.android.manifest import check_manifest
from phone.build.android.programs import require, require_jdk
from phone.build.inputs import ROOT, BuildError, run
from phone.build.page import ZIP_DATE
from phone.build.shell import carried

SOURCE = ROOT / "phone" / "android"
PROGRAMS = ("aapt", "java", "javac", "zipalign")
FRAMEWORK = "android-all-12-robolectric-7732740"
DX = "dalvik-dx-16.0.1"

UNSIGNED = "assent-unsigned.apk"
CLASSES = "classes"

_ANNOTATION = Path(__file__).with_name("UnsupportedAppUsage.java")


def build(page: Path, into: Path, source: Path = SOURCE) -> str:
    """Write the unsigned package and its Java classes into a directory, and return the package's SHA-256."""
    (into / UNSIGNED).unlink(missing_ok=True)
    require(*PROGRAMS)
    require_jdk()
    check_manifest(source / "AndroidManifest.xml")
    if not (page / "index.html").is_file():
        raise BuildError(f"{page} holds no built page; run make phone")
    jars = fetched()
    with TemporaryDirectory() as folder:
        work = Path(folder)
        content = work / "content"
        _compile_resources(source, jars[FRAMEWORK], work, content)
        _compile_java([source / "src", work / "generated"], jars[FRAMEWORK], work / CLASSES)
        _convert_to_dex(jars[DX], work / CLASSES, content / "classes.dex")
        carried(page, content / "assets" / "www")
        _store(content, work / "stored.zip")
        run("zipalign", "4", work / "stored.zip", work / UNSIGNED)
        into.mkdir(parents=True, exist_ok=True)
        shutil.rmtree(into / CLASSES, ignore_errors=True)
        shutil.move(work / CLASSES, into / CLASSES)
        shutil.move(work / UNSIGNED, into / UNSIGNED)
    return sha256_of(into / UNSIGNED)


def project_version() -> str:
    """Return the version in pyproject.toml."""
    return str(tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]["version"])


def version_code(version: str) -> int:
    """Return the number by which Android refuses to install an older version over a newer one."""
    parts = re.fullmatch(r"(\d{1,3})\.(\d{1,3})\.(\d{1,3})", version)
    if parts is None:
        raise BuildError(f"the version {version} in pyproject.toml must be three numbers below 1000")
    major, minor, patch = map(int, parts.groups())
    return major * 1_000_000 + minor * 1_000 + patch


def _compile_resources(source: Path, framework: Path, work: Path, content: Path) -> None:
    """Write the binary manifest and resources into `content`, and R.java under `work`."""
    version = project_version()
    versions = ("--version-name", version, "--version-code", str(version_code(version)))
    inputs = ("-M", source / "AndroidManifest.xml", "-S", source / "res", "-I", framework)
    (work / "generated").mkdir()
    run("aapt", "package", *versions, *inputs, "-m", "-J", work / "generated", "-F", work / "resources.zip")
    with zipfile.ZipFile(work / "resources.zip") as archive:
        archive.extractall(content)


def _compile_java(folders: list[Path], framework: Path, classes: Path) -> None:
    files = [file for folder in folders for file in sorted(folder.rglob("*.java"))]
    # dx reads only Java 8's class files, a level that javac warns of.
    options = ("-Xlint:all,-options", "-Werror", "--release", "8", "-encoding", "UTF-8", "-proc:none")
    run("javac", *options, "-classpath", framework, "-d", classes, _ANNOTATION, *files)
    shutil.rmtree(classes / "android")


def _convert_to_dex(dx: Path, classes: Path, dex: Path) -> None:
    # Below level 26, dx refuses a lambda. From 26 on it passes one on unchanged, and Android cannot run that.
    options = ("--dex", "--min-sdk-version=24", f"--output={dex}")
    run("java", "-classpath", dx, "com.android.dx.command.Main", *options, classes)


def _store(content: Path, archive_file: Path) -> None:
    """Zip without compression, so that no version of zlib matters."""
    names = sorted(file.relative_to(content).as_posix() for file in content.rglob("*") if file.is_file())
    with zipfile.ZipFile(archive_file, "w") as archive:
        for name in names:
            archive.writestr(zipfile.ZipInfo(name, ZIP_DATE), (content / name).read_bytes())
