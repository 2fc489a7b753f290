"""The build gives the same bytes everywhere, and gives none for an input that was not reviewed."""

import os
import re
import shutil
import subprocess
import sys
import zipfile

import pytest
from android.built import PAGE, built, skip_without_tools
from worlds.damage import altered

from phone.build.android import jars, programs
from phone.build.android.manifest import PERMISSIONS
from phone.build.android.package import DX, SOURCE, UNSIGNED, build, project_version, version_code
from phone.build.inputs import ROOT, BuildError
from phone.build.wheel import wheel

MANIFEST = "AndroidManifest.xml"
LINKS = "src/org/assent/phone/Links.java"


@pytest.fixture(autouse=True)
def _tools():
    skip_without_tools()


def refusal(tmp_path, source=SOURCE):
    """Return why there is no build, after checking that an earlier package is gone too."""
    (tmp_path / "out").mkdir()
    (tmp_path / "out" / UNSIGNED).touch()
    with pytest.raises(BuildError) as raised:
        build(PAGE, tmp_path / "out", source)
    assert list((tmp_path / "out").iterdir()) == []
    return str(raised.value)


def edited(tmp_path, name, old, new):
    source = shutil.copytree(SOURCE, tmp_path / "source")
    text = (source / name).read_text()
    assert old in text
    (source / name).write_text(text.replace(old, new, 1))
    return source


def test_a_copy_in_another_folder_zone_and_locale_builds_the_same_bytes(tmp_path):
    clone = tmp_path / "another clone"
    for name in ("phone", "build/phone"):
        shutil.copytree(ROOT / name, clone / name, copy_function=shutil.copyfile)
    shutil.copyfile(ROOT / "pyproject.toml", clone / "pyproject.toml")
    done = subprocess.run(
        [sys.executable, "-m", "phone.build.android", "build", "--key", "", "--cert", ""],
        cwd=clone,
        env={**os.environ, "TZ": "Pacific/Auckland", "LC_ALL": "C"},
        umask=0o077,
        capture_output=True,
        text=True,
        check=True,
    )
    [package] = (clone / "build" / "android").glob("*.apk")
    assert package.read_bytes() == (built() / UNSIGNED).read_bytes()
    assert f"unsigned SHA-256 {jars.sha256_of(package)}\n" in done.stdout
    assert "keytool -genkeypair" in done.stdout


def test_the_package_has_the_projects_version_and_only_our_code():
    package = built() / UNSIGNED
    badging = subprocess.check_output(["aapt", "dump", "badging", package], text=True)
    assert f"versionCode='{version_code(project_version())}' versionName='{project_version()}'" in badging
    assert re.findall(r"uses-permission: name='android.permission.(\w+)'", badging) == list(PERMISSIONS)
    with zipfile.ZipFile(package) as archive:
        names = archive.namelist()
        assert b"UnsupportedAppUsage" not in archive.read("classes.dex")
    rest = [name for name in names if not name.startswith(("assets/www/", "res/"))]
    assert rest == [MANIFEST, "classes.dex", "resources.arsc"]
    assert [name for name in names if name.endswith(("/sw.js", ".gz"))] == []


def test_a_later_version_has_a_higher_code():
    codes = [version_code(version) for version in ("0.15.0", "0.15.999", "0.16.0", "0.999.0", "1.0.0")]
    assert codes == sorted(set(codes))
    with pytest.raises(BuildError, match="three numbers"):
        version_code("0.15.1000")


def test_the_icon_is_that_of_the_page():
    svg = (ROOT / "phone" / "page" / "icon.svg").read_text()
    resources = "".join(file.read_text() for file in (SOURCE / "res").rglob("*.xml"))
    values = re.findall(r' (?:d|stroke|stroke-width|fill)="(?!none)([^"]+)"', svg)
    assert len(values) == 4
    assert [value for value in values if value not in resources] == []


@pytest.mark.parametrize(
    ("code", "reason"),
    [
        ("Runnable planted = () -> {};", "invokedynamic"),
        ("java.util.List planted;", "rawtypes"),
        ("void planted(Main main) { main.getOnBackInvokedDispatcher(); }", "cannot find symbol"),
        ("void planted(Main main) { main.clearOverrideActivityTransition(0); }", "cannot find symbol"),
    ],
    ids=["a lambda", "a warning", "a call of Android 13", "a call of Android 14"],
)
def test_planted_java_gives_no_build(tmp_path, code, reason):
    assert reason in refusal(tmp_path, edited(tmp_path, LINKS, "class Links {", f"class Links {{ {code}"))


@pytest.mark.parametrize(
    ("old", "new", "named"),
    [
        ("<uses-feature", '<uses-permission android:name="a.RECORD_AUDIO"/><uses-feature', "RECORD_AUDIO"),
        ("<uses-feature", '<uses-permission-sdk-23 android:name="a.READ_SMS"/><uses-feature', "READ_SMS"),
        ("<service", '<receiver android:name=".Bell" android:exported="true"/><service', "receiver"),
        ('exported="false"', 'exported="true"', "service exported=true"),
        ("<application", '<application android:debuggable="true"', "debuggable"),
        ("<service", '<profileable android:shell="true"/><service', "profileable"),
        ('allowBackup="false"', 'allowBackup="true"', "allowBackup=true"),
        ('android:dataExtractionRules="@xml/no_backup"', "", "application"),
        ('minSdkVersion="31"', 'minSdkVersion="30"', "minSdkVersion=30"),
        ('targetSdkVersion="34"', 'targetSdkVersion="37"', "targetSdkVersion=37"),
        ('<uses-permission android:name="android.permission.USE_BIOMETRIC"/>', "", "USE_BIOMETRIC"),
        ("</manifest>", "", "not valid XML"),
    ],
)
def test_a_changed_manifest_gives_no_build(tmp_path, old, new, named):
    assert named in refusal(tmp_path, edited(tmp_path, MANIFEST, old, new))


def test_an_altered_jar_in_the_cache_gives_no_build(tmp_path, monkeypatch):
    genuine = jars.fetched()
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    jars.jar_cache().mkdir(parents=True)
    for name, jar in genuine.items():
        if name == DX:
            (jars.jar_cache() / jar.name).write_bytes(altered(jar.read_bytes(), 1000))
        else:
            (jars.jar_cache() / jar.name).symlink_to(jar)
    assert f"{DX}.jar does not match its hash" in refusal(tmp_path)


def test_a_fetched_jar_with_another_hash_is_not_cached(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    coordinates = jars.LOCK.read_text().split()[-1]
    (tmp_path / "jars.lock").write_text(f"{'0' * 64} {coordinates}\n")
    with pytest.raises(BuildError, match="does not match its hash"):
        jars.fetched(tmp_path / "jars.lock")
    assert list(jars.jar_cache().iterdir()) == []


def test_fetching_runs_only_the_installed_maven(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setenv("MAVEN_OPTS", f"-Xlog:class+load:file={tmp_path}/classes")
    (tmp_path / "jars.lock").write_text(jars.LOCK.read_text().splitlines()[-1])
    assert list(jars.fetched(tmp_path / "jars.lock")) == [DX]
    loaded = set(re.findall(r"source: (?:jar:)?file:(\S+)", (tmp_path / "classes").read_text()))
    assert any("maven-core" in file for file in loaded)
    assert [file for file in loaded if str(tmp_path) in file or "/.m2/" in file] == []


def test_a_jar_that_cannot_be_fetched_gets_one_line(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setenv("MAVEN_OPTS", f"-Duser.home={tmp_path}")
    (tmp_path / ".m2").mkdir()
    (tmp_path / ".m2" / "settings.xml").write_text("<settings><offline>true</offline></settings>")
    with pytest.raises(BuildError, match=r"^Maven could not fetch android-all.*offline mode.*$"):
        jars.fetched()


def test_missing_tools_get_one_line(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    assert refusal(tmp_path).endswith("run: apt install aapt openjdk-25-jdk-headless zipalign")


def test_another_compiler_is_refused(tmp_path, monkeypatch):
    monkeypatch.setattr(programs, "JDK", "21")
    assert "needs javac 21, and found javac 25" in refusal(tmp_path)


def test_neither_the_wheel_nor_the_page_that_a_gateway_serves_has_the_app(tmp_path):
    built()
    with zipfile.ZipFile(wheel(PAGE, tmp_path)) as archive:
        names = archive.namelist()
    assert "assent/shipped/phone/index.html" in names
    assert [name for name in names if name.endswith((".apk", ".dex", ".java", ".class", "/shell.mjs"))] == []
