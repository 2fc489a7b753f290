"""Runs the JUnit tests in `shell/` on a built package, under Robolectric."""

import datetime
import os
import re
import subprocess
from contextlib import contextmanager
from pathlib import Path

from android.built import HERE
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import BestAvailableEncryption, pkcs12

from cluster.features.phone.gateway.address import open_listeners
from cluster.features.phone.gateway.app_key import AppKey
from cluster.features.phone.gateway.bell import Bell
from cluster.main.app_listener import app_listener
from cluster.process.settings.gateway_config import AppGateway
from phone.build.android.jars import fetched
from phone.build.android.package import CLASSES, FRAMEWORK, SOURCE, UNSIGNED
from phone.build.inputs import run

LOCK = HERE / "jars.lock"
SOURCES = sorted((HERE / "shell").glob("*.java"))
TESTS = [
    f"{file.stem}.{name}"
    for file in SOURCES
    for name in re.findall(r"@Test\s+public void (\w+)", file.read_text())
]
ANDROIDS = {12: 31, 14: 34}
"""The API level of each version."""

# Robolectric reports to androidx.test, which Maven does not have. These classes take the reports and drop them.
_LIFECYCLE = "public void signalLifecycleChange"
_ANDROIDX = {
    "platform.app.InstrumentationRegistry": (
        "class %s { public static void registerInstance(Instrumentation a, android.os.Bundle b) {} }"
    ),
    "runner.intent.IntentStubberRegistry": "class %s { public static boolean isLoaded() { return false; } }",
    "runner.intent.IntentMonitor": "interface %s {}",
    "runner.intent.IntentMonitorRegistry": "class %s { public static void registerInstance(IntentMonitor a) {} }",
    "internal.runner.intent.IntentMonitorImpl": (
        "class %s implements IntentMonitor { public void signalIntent(android.content.Intent a) {} }"
    ),
    "runner.lifecycle.Stage": (
        "enum %s { PRE_ON_CREATE, CREATED, STARTED, RESUMED, PAUSED, STOPPED, RESTARTED, DESTROYED }"
    ),
    "runner.lifecycle.ActivityLifecycleMonitor": "interface %s {}",
    "runner.lifecycle.ActivityLifecycleMonitorRegistry": (
        "class %s { public static void registerInstance(ActivityLifecycleMonitor a) {} }"
    ),
    "internal.runner.lifecycle.ActivityLifecycleMonitorImpl": (
        f"class %s implements ActivityLifecycleMonitor {{ {_LIFECYCLE}(Stage a, Activity b) {{}} }}"
    ),
    "runner.lifecycle.ApplicationStage": "enum %s { PRE_ON_CREATE, CREATED }",
    "runner.lifecycle.ApplicationLifecycleMonitor": "interface %s {}",
    "runner.lifecycle.ApplicationLifecycleMonitorRegistry": (
        "class %s { public static void registerInstance(ApplicationLifecycleMonitor a) {} }"
    ),
    "internal.runner.lifecycle.ApplicationLifecycleMonitorImpl": (
        f"class %s implements ApplicationLifecycleMonitor {{ {_LIFECYCLE}(Application a, ApplicationStage b) {{}} }}"
    ),
}
_IMPORTS = (
    "import android.app.*; import androidx.test.runner.intent.*; import androidx.test.runner.lifecycle.*;"
)


def self_signed():
    """Return a new P-256 key and a certificate for it."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name.from_rfc4514_string("CN=test")
    start = datetime.datetime(2020, 1, 1)
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, start, start.replace(year=2099))
    return key, builder.sign(key, hashes.SHA256())


def write_keystore(file: Path, password: str):
    key, certificate = self_signed()
    encryption = BestAvailableEncryption(password.encode())
    file.write_bytes(pkcs12.serialize_key_and_certificates(b"key", key, certificate, None, encryption))


@contextmanager
def _real_gateway(work: Path):
    """Start Assent's listener for the app on loopback, and yield the Java properties that describe it."""
    key = AppKey(os.urandom(32))
    bell = Bell(os.urandom(32), (b"awaited", b"idle"), work / "bell")
    bell.attend({b"request": frozenset({b"awaited"})})
    listener = app_listener(AppGateway("127.0.0.1:0", "127.0.0.1:1"), key)
    with open_listeners([listener], {}, bell.get) as server:
        yield (
            f"-Dgateway={key.pin}.127.0.0.1:{server.ports[0]}",
            f"-Dawaited={bell.ticket(b'awaited').hex()}",
            f"-Didle={bell.ticket(b'idle').hex()}",
            f"-Dremoved={'0' * 32}",
        )


class Suite:
    """The tests, compiled against the package in `folder`."""

    def __init__(self, folder: Path, work: Path):
        self.work = work
        jars = fetched(LOCK)
        for name, jar in jars.items():
            if name.startswith("android-all"):
                (work / jar.name).symlink_to(jar)
        # Robolectric opens its newest Android for the ids of resources only, which later versions never change.
        newest = jars["android-all-instrumented-14-robolectric-10818077-i7"]
        (work / "android-all-instrumented-15-robolectric-12650502-i7.jar").symlink_to(newest)
        for name in ("home", "other"):
            write_keystore(work / f"{name}.p12", "test")
        settings = work / "tests/com/android/tools/test_config.properties"
        settings.parent.mkdir(parents=True)
        settings.write_text(
            f"android_resource_apk={folder / UNSIGNED}\nandroid_merged_manifest={SOURCE / 'AndroidManifest.xml'}\n"
        )
        libraries = [jar for name, jar in jars.items() if not name.startswith("android-all")]
        self.path = ":".join(map(str, (work / "tests", folder / CLASSES, *libraries, fetched()[FRAMEWORK])))
        run(
            "javac",
            "-proc:none",
            "-nowarn",
            "-cp",
            self.path,
            "-d",
            work / "tests",
            *self._androidx(),
            *SOURCES,
        )

    def _androidx(self):
        for name, declaration in _ANDROIDX.items():
            package, _, simple = name.rpartition(".")
            file = self.work / f"{simple}.java"
            file.write_text(f"package androidx.test.{package}; {_IMPORTS} public {declaration % simple}")
            yield file

    def run(self, android: int):
        """Return the stack trace of each test by its name. That of a test that passed is empty."""
        reports = self.work / f"android-{android}"
        reports.mkdir()
        options = (
            "-XX:TieredStopAtLevel=1",
            "-XX:+UseSerialGC",
            *(f"--add-opens=java.base/{package}=ALL-UNNAMED" for package in ("java.io", "java.net")),
            f"-Djava.io.tmpdir={self.work}",
            "-Drobolectric.offline=true",
            "-Drobolectric.dependency.dir=.",
            f"-Drobolectric.enabledSdks={ANDROIDS[android]}",
        )
        classes = sorted({test.partition(".")[0] for test in TESTS})
        with _real_gateway(self.work) as gateway:
            java = ("java", *options, *gateway, "-cp", self.path)
            subprocess.run(
                (*java, "org.assent.phone.Report", reports, *classes), cwd=self.work, check=True, timeout=500
            )
        return {report.name: report.read_text() for report in reports.iterdir()}
