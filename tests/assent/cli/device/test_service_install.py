# tier: all
"""`assent service install` writes files that systemd accepts, and whose commands start and stop.

systemd only reads the files here, offline. No test installs a unit, and no launchd is involved.
"""

from __future__ import annotations

import json
import os
import plistlib
import pwd
import re
import shlex
import shutil
import socket
import struct
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace

import pytest
from worlds.ports import free_port
from worlds.waiting import PATIENCE_S, eventually

from assent._device.directory.roster import accept_roster, build_roster
from assent._device.joining.device import Device
from assent._device.system_services import installing, needs
from assent.cli.commands import run
from assent.cli.device import service_install
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.process.control_socket import process_at
from cluster.process.party import public_file
from cluster.protocol.keys.sealed import MINIMUM_COST
from cluster.protocol.keys.seed import Seed

ANALYZE = shutil.which("systemd-analyze")
PASSPHRASE = b"correct horse"
ODD = """a b%h $HOME ${x} 'q" \\n;:é"""
"""Has every character that systemd or a shell would interpret."""

needs_systemd = pytest.mark.skipif(not ANALYZE, reason="this machine has no systemd-analyze")
Install = Callable[..., dict]


def make_device(root: Path, name: str, *, port: int = 0) -> DataDir:
    """Create a node and, with a port, also a coordinator and a client."""
    datadir = DataDir(root, "regtest")
    device = Device(datadir, "node", name, Seed(name.encode().ljust(32)), PASSPHRASE, MINIMUM_COST)
    datadir.create()
    device.make()
    if port:
        device.make("coordinator", listen=f"tcp://127.0.0.1:{port}")
        device.make("client")
    return datadir


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> SimpleNamespace:
    """A directory of each kind, a passphrase file and the program, all below an odd name."""
    folder, port = tmp_path_factory.mktemp("c") / ODD, free_port()
    device, node = make_device(folder / "h", "home", port=port), make_device(folder / "n", "other")
    kinds = {
        "device": device,
        "node": node,
        **{role: device.beside(role) for role in ("coordinator", "client")},
    }
    build_roster(tuple(map(public_file, kinds.values())), folder / "roster")
    for datadir in kinds.values():
        accept_roster(datadir, folder / "roster", lambda roster: True)
    write_private(folder / "pass", PASSPHRASE + b"\n")
    (folder / "assent").symlink_to(Path(sys.executable).with_name("assent"))
    return SimpleNamespace(folder=folder, kinds=kinds, port=port, file=("--passphrase-file", folder / "pass"))


@pytest.fixture
def install(cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys) -> Install:
    """Runs the command for a user with an empty home directory, and returns its JSON."""
    monkeypatch.setenv("HOME", str(tmp_path / ODD))
    monkeypatch.delenv("XDG_CONFIG_HOME", raising=False)
    monkeypatch.setattr(installing, "USER_CREDENTIALS", tmp_path)
    monkeypatch.setattr(needs, "program", lambda: [str(cluster.folder / "assent")])
    monkeypatch.setattr(service_install, "sys", SimpleNamespace(platform="linux"))

    def install(kind: str | DataDir, *options: object) -> dict:
        assert "--system" not in options or {"--out", "--print"} & set(options)
        root = cluster.kinds.get(kind, kind).root
        run(["service", "install", "--json", "--datadir", str(root), *map(str, options)])
        return json.loads(capsys.readouterr().out)

    return install


def values(text: str, name: str) -> list[str]:
    return re.findall(rf"^{name}=(.*)$", text, re.MULTILINE)


def read_by_systemd(file: dict, scope: str) -> str:
    """Verify a unit, and return systemd's listing of what it understood."""
    with tempfile.TemporaryDirectory() as runtime:  # systemd-analyze cannot read a path with a colon
        unit = shutil.copy(file["path"], runtime)
        command, env = [ANALYZE, scope, "verify", unit], {"XDG_RUNTIME_DIR": runtime, "HOME": runtime}
        quiet = subprocess.run(command, env=env, capture_output=True, text=True, check=False)
        assert (quiet.returncode, quiet.stderr) == (0, "")
        env["SYSTEMD_LOG_LEVEL"] = "debug"
        return subprocess.run(command, env=env, capture_output=True, text=True, check=True).stdout


def exec_start(listing: str) -> list[str]:
    """Return the arguments as systemd parsed them, after the one step that it leaves until the start."""
    [line] = re.findall(r"Command Line: (.*)", listing)
    printed = subprocess.run(
        ["sh", "-c", f"printf '%s\\n' {line}"], capture_output=True, text=True, check=True
    )
    words = printed.stdout.splitlines()
    assert [word for word in words if "$" in word.replace("$$", "")] == []
    return [word.replace("$$", "$") for word in words]


def check_starts_and_stops(words: list[str], datadir: DataDir, env: dict[str, str]) -> None:
    ready = (
        b"running on" if datadir.beside("client").path.exists() or datadir.root.name == "client" else b"ready"
    )
    with subprocess.Popen(
        words, env=env, cwd="/", stdin=subprocess.DEVNULL, stderr=subprocess.PIPE
    ) as process:
        try:
            assert any(re.match(ready, line) for line in process.stderr)
            assert process_at(datadir.control_socket)
        finally:
            process.terminate()
        assert process.wait(PATIENCE_S) == 0
    assert not process_at(datadir.control_socket)


@needs_systemd
@pytest.mark.parametrize(
    ("kind", "scope", "has_file", "command"),
    [
        ("device", "--system", False, "run"),
        ("node", "--user", False, "run"),
        ("coordinator", "--user", True, "coordinator run"),
        ("client", "--system", True, "service run"),
    ],
)
def test_the_command_that_systemd_reads_starts_and_stops(
    cluster, install: Install, tmp_path: Path, kind: str, scope: str, has_file: bool, command: str
) -> None:
    options = [*(["--system", "--out", tmp_path] if scope == "--system" else []), *cluster.file * has_file]
    plan = install(kind, *options)
    [file] = plan["files"]
    assert (plan["kind"], PASSPHRASE.decode() in json.dumps(plan)) == (kind, False)
    words = exec_start(read_by_systemd(file, scope))
    assert " ".join(words[4:]).startswith(f"{command} --datadir {cluster.kinds[kind].root} --network regtest")
    credentials = [value.partition(":")[0] for value in values(file["text"], "LoadCredentialEncrypted")]
    assert len(credentials) == (not has_file)
    (tmp_path / "credentials").mkdir()
    for name in credentials:
        write_private(tmp_path / "credentials" / name, PASSPHRASE)
    check_starts_and_stops(
        words, cluster.kinds[kind], {"CREDENTIALS_DIRECTORY": str(tmp_path / "credentials")}
    )


def test_another_manager_can_pipe_in_the_passphrase_and_read_a_json_log(cluster) -> None:
    datadir, pipe = cluster.kinds["node"], subprocess.PIPE
    options = ("--passphrase-fd", "0", "--log-format", "json", "--datadir", datadir.root)
    with subprocess.Popen([cluster.folder / "assent", "run", *options], stdin=pipe, stderr=pipe) as process:
        try:
            with process.stdin:
                process.stdin.write(PASSPHRASE + b"\n")
            assert any("ready" in str(json.loads(line)) for line in process.stderr)
            assert process_at(datadir.control_socket)
        finally:
            process.terminate()
        assert process.wait(PATIENCE_S) == 0


@needs_systemd
def test_the_metrics_unit_has_no_passphrase_and_listens_on_loopback(install: Install, tmp_path: Path) -> None:
    port = free_port()
    _, file = install("node", "--system", "--out", tmp_path, "--metrics-port", port)["files"]
    assert "passphrase" not in file["text"].replace("full disk or passphrase", "").replace(
        "the passphrase.", ""
    )
    assert values(file["text"], "SocketBindAllow") == [f"tcp:{port}"]
    with subprocess.Popen(
        exec_start(read_by_systemd(file, "--system")), env={}, stderr=subprocess.PIPE
    ) as process:
        try:
            assert f"127.0.0.1:{port}" in process.stderr.readline().decode()
        finally:
            process.terminate()
        assert process.wait(PATIENCE_S) == 0


@needs_systemd
def test_the_sandbox_allows_what_the_settings_name(install: Install, tmp_path: Path, monkeypatch) -> None:
    device = make_device(tmp_path / ODD / "data", "home", port=7801)
    monkeypatch.setattr(sys, "prefix", f"/home/{ODD}/env")
    for datadir, lines in {
        device: "state_store: {path: /mnt/copy}\n",
        device.beside("coordinator"): "door: {listen: 127.0.0.1:7802}\ntell: [/home/al/page]\n",
        device.beside(
            "client"
        ): "chain: {kind: core, url: 'http://127.0.0.1:1', cookie_file: /home/al/btc/c}\n",
    }.items():
        datadir.config_file.write_text(datadir.config_file.read_text() + lines)
    anchored = re.sub("(?m)^anchor: .*", "anchor: /media/key/a", device.config_file.read_text())
    device.config_file.write_text(anchored)
    http = b"http: {listen: 7803, certificate: /home/al/tls/c, key: /etc/tls/k}\n"
    write_private(device.beside("client").path / "service.yaml", http)
    [file] = install(device, "--system", "--out", tmp_path)["files"]
    listing = read_by_systemd(file, "--system")
    for folder in (device.root, "/media/key", "/mnt/copy"):
        assert f"BindPaths: {folder}:{folder}:" in listing
        assert f"RequiresMountsFor: {folder} " in listing
    for path in (sys.prefix, "/home/al/page", "/home/al/btc", "/home/al/tls"):
        assert f"BindReadOnlyPaths: -{path}:{path}:" in listing
    assert sorted(values(file["text"], "SocketBindAllow")) == [
        "tcp:7715",
        "tcp:7801",
        "tcp:7802",
        "tcp:7803",
        "tcp:9735",
    ]
    assert values(file["text"], "RestartPreventExitStatus") == ["2 3 7"]
    judge = [ANALYZE, "security", "--offline=true", "--threshold=20", file["path"]]
    assert subprocess.run(judge, capture_output=True, check=False).returncode == 0


def test_a_user_gets_the_commands_that_encrypt_the_passphrase_and_start_the_unit(install: Install) -> None:
    plan, name = install("node"), "assent-other-regtest"
    assert plan["written"] == [f"{Path.home()}/.config/systemd/user/{name}.service"]
    credential = f"{Path.home()}/.config/credstore.encrypted/{name}.passphrase"
    assert values(plan["files"][0]["text"], "LoadCredentialEncrypted") == [
        f"{name}.passphrase:{credential.replace('%', '%%')}"
    ]
    assert shlex.split(plan["next_commands"][1])[-5:] == [
        "--user",
        "--name",
        f"{name}.passphrase",
        "-",
        credential,
    ]
    assert plan["next_commands"][2:] == [
        "systemctl --user daemon-reload",
        f"systemctl --user enable {name}",
        f"systemctl --user restart {name}",
        f"loginctl enable-linger {pwd.getpwuid(os.geteuid()).pw_name}",
    ]


def test_a_repeat_changes_nothing_and_a_different_file_needs_force(cluster, install: Install) -> None:
    [path] = map(Path, install("node")["written"])
    before = path.read_bytes()
    assert install("node")["written"] == []
    other = ("--metrics-port", 9000, *cluster.file)
    assert install("node", *other)["error"]["code"] == "file-exists"
    assert (list(path.parent.iterdir()), path.read_bytes()) == ([path], before)
    assert len(install("node", *other, "--force")["written"]) == 2
    assert path.read_bytes() != before
    path.unlink()
    assert install("node", "--metrics-port", 9001)["error"]["code"] == "file-exists"
    assert not path.exists()  # only the second file differs, and neither is written


def test_print_writes_nothing_and_out_writes_only_there(install: Install, tmp_path: Path) -> None:
    [printed] = install("node", "--print")["files"]
    assert list(tmp_path.iterdir()) == []
    plan = install("node", "--out", tmp_path / "out")
    assert [(file.parent.name, file.read_text()) for file in tmp_path.glob("*/*")] == [
        ("out", printed["text"])
    ]
    assert shlex.split(plan["next_commands"][1])[-2:] == [*plan["written"], str(Path(printed["path"]).parent)]


def test_a_passphrase_file_is_checked_now_and_its_cost_is_stated(cluster, install: Install, tmp_path) -> None:
    file = tmp_path / "pass"
    assert install("node", "--passphrase-file", file)["error"]["code"] == "file-not-found"
    write_private(file, b"wrong")
    assert install("node", "--passphrase-file", file)["error"]["code"] == "wrong-passphrase"
    write_private(file, PASSPHRASE)
    file.chmod(0o644)
    assert install("node", "--passphrase-file", file)["error"]["code"] == "insecure-permissions"
    assert list(tmp_path.iterdir()) == [file]
    assert "stays unencrypted" in install("node", *cluster.file)["notes"][0]


@pytest.mark.parametrize(
    ("options", "code"),
    [
        (("--passphrase-file", "a\nExecStartPre=/bin/true"), "invalid-path"),
        (("--passphrase-file", "\udcff"), "invalid-path"),
        (("--out", "a\rb"), "invalid-path"),
        (("--name", "../a"), "invalid-name"),
        (("--print", "--force"), "conflicting-options"),
        (("--out", "/dev/null/a"), "write-failed"),
    ],
)
def test_bad_options_write_nothing(install: Install, tmp_path: Path, monkeypatch, options, code: str) -> None:
    monkeypatch.chdir(tmp_path)
    assert (install("node", *options)["error"]["code"], list(tmp_path.iterdir())) == (code, [])


def test_a_line_break_in_the_data_directory_is_refused(install: Install, tmp_path: Path) -> None:
    moved = make_device(tmp_path / "a", "home").root.rename(tmp_path / "a\nb")
    assert install(DataDir(moved, "regtest"))["error"]["code"] == "invalid-path"


def test_an_older_systemd_needs_a_file_or_a_system_unit(
    install: Install, tmp_path: Path, monkeypatch
) -> None:
    monkeypatch.setattr(installing, "USER_CREDENTIALS", tmp_path / "missing")
    assert install("node")["error"]["code"] == "passphrase-required"
    assert install("node", "--system", "--print")["files"]


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_root_writes_a_system_unit_for_the_owner_of_the_directory(
    cluster, install: Install, tmp_path
) -> None:
    install("node", "--print", *cluster.file)  # imports the modules, which another user may be unable to read
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        node, owner = make_device(Path(folder), "home"), pwd.getpwnam("nobody")
        for path in (node.root, *node.root.rglob("*")):
            os.chown(path, owner.pw_uid, -1)
        [file] = install(node, "--system", "--out", tmp_path)["files"]
        assert (values(file["text"], "User"), Path(file["path"]).owner()) == (["nobody"], "root")
        assert install(node)["error"]["code"] == "wrong-owner"
        assert "error" in install(node, "--system", "--print", *cluster.file)  # only root can read this file
    assert os.geteuid() == 0


@pytest.fixture
def job(cluster, install: Install, monkeypatch: pytest.MonkeyPatch) -> dict:
    """The launchd job of the lone node."""
    monkeypatch.setattr(service_install, "sys", SimpleNamespace(platform="darwin"))
    assert install("node")["error"]["code"] == "passphrase-required"
    plan = install("node", *cluster.file)
    path = Path.home() / "Library/LaunchAgents/assent-other-regtest.plist"
    [command] = plan["next_commands"]
    assert shlex.split(command) == ["launchctl", "bootstrap", f"gui/{os.geteuid()}", str(path)]
    return plistlib.loads(path.read_bytes())


def test_the_command_of_a_launchd_job_starts_and_stops(cluster, job: dict) -> None:
    assert Path(job["StandardErrorPath"]).stat().st_mode & 0o077 == 0
    check_starts_and_stops(job["ProgramArguments"], cluster.kinds["node"], {})


def test_a_launchd_job_restarts_only_after_a_crash(job: dict) -> None:
    assert job["KeepAlive"] == {"SuccessfulExit": False}
    endings = ("exit 0", "exit 1", "exit 2", "exit 3", "exit 7", "kill -KILL $$")
    codes = [subprocess.call([*job["ProgramArguments"][:3], "/bin/sh", "-c", ending]) for ending in endings]
    assert codes == [0, 1, 0, 0, 0, 137]


def pretend_tpm(monkeypatch: pytest.MonkeyPatch, folder: Path, exit_code: int | None) -> None:
    """Make `systemd-creds has-tpm2` end with this code, or be missing."""
    monkeypatch.setenv("PATH", str(folder))
    if exit_code is not None:
        (folder / "systemd-creds").write_text(f'#!/bin/sh\n[ "$1" = has-tpm2 ] && exit {exit_code}\n')
        (folder / "systemd-creds").chmod(0o700)


@pytest.mark.parametrize(
    ("exit_code", "scope", "note"),
    [
        (0, ("--system",), "sealed to this machine's TPM"),
        (0, (), "only --system"),
        (11, ("--system",), "any copy of the disk"),
        (11, (), "any copy of the disk"),
        (None, ("--system",), "any copy of the disk"),
    ],
)
def test_the_owner_is_told_whether_a_copy_of_the_disk_holds_the_share(
    install: Install, tmp_path: Path, monkeypatch, exit_code, scope, note
) -> None:
    pretend_tpm(monkeypatch, tmp_path, exit_code)
    plan = install("node", "--print", *scope)
    assert note in plan["notes"][0]
    assert "encrypt the disk and its backups with a passphrase or PIN" in plan["notes"][0]
    assert ("--with-key=host+tpm2 --tpm2-pcrs=23 " in plan["next_commands"][1]) == ("sealed" in note)


@contextmanager
def simulated_tpm(folder: Path) -> Iterator[str]:
    """Run a new swtpm, and yield the option with which systemd-creds uses it."""
    folder.mkdir()
    sockets = f"--server type=unixio,path={folder}/s --ctrl type=unixio,path={folder}/s.ctrl"
    command = f"swtpm socket --tpm2 --tpmstate dir={folder} --flags not-need-init,startup-clear {sockets}"
    with subprocess.Popen(command.split()) as process:
        try:
            eventually(lambda: (folder / "s").exists() and (folder / "s.ctrl").exists())
            yield f"--tpm2-device=swtpm:path={folder}/s"
        finally:
            process.terminate()


def update_secure_boot(folder: Path) -> None:
    """Change PCR 7 of the swtpm in `folder` with TPM2_PCR_Extend, as new lists of Secure Boot's keys do."""
    empty_password = struct.pack(">IIHBH", 9, 0x40000009, 0, 0, 0)
    body = struct.pack(">II", 0x182, 7) + empty_password + struct.pack(">IH", 1, 0x0B) + bytes(range(32))
    with socket.socket(socket.AF_UNIX) as tpm:
        tpm.connect(str(folder / "s"))
        tpm.sendall(struct.pack(">HI", 0x8002, 6 + len(body)) + body)
        assert tpm.recv(64)[6:10] == bytes(4)


@pytest.mark.skipif(not (shutil.which("swtpm") and shutil.which("systemd-creds")), reason="needs swtpm")
@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_the_sealed_passphrase_starts_the_node_after_an_update_but_not_beside_another_tpm(
    cluster, install: Install, tmp_path: Path, monkeypatch
) -> None:
    with monkeypatch.context() as patch:
        pretend_tpm(patch, tmp_path, 0)
        printed = install("node", "--system", "--print")["next_commands"][1]
    *encrypt, target = shlex.split(printed.partition("|")[2])
    credential, node = str(tmp_path / Path(target).name), cluster.kinds["node"]
    monkeypatch.setenv("SYSTEMD_CREDENTIAL_SECRET", str(tmp_path / "host.key"))
    with simulated_tpm(tmp_path / "own") as own, simulated_tpm(tmp_path / "other") as other:
        subprocess.run([*encrypt, credential, own], input=PASSPHRASE, check=True)
        decrypt = ["systemd-creds", "decrypt", credential, "-"]
        stolen = subprocess.run([*decrypt, other], capture_output=True, check=False)
        assert (stolen.returncode, stolen.stdout) == (1, b"")
        update_secure_boot(tmp_path / "own")
        start = [cluster.folder / "assent", "node", "run", "--passphrase-fd", "0", "--datadir", node.root]
        with (
            subprocess.Popen([*decrypt, own], stdout=subprocess.PIPE) as source,
            subprocess.Popen(start, stdin=source.stdout) as process,
        ):
            try:
                eventually(lambda: process.poll() is not None or process_at(node.control_socket))
            finally:
                process.terminate()
        assert process.returncode == 0


def test_a_decrypt_command_that_fails_starts_no_node(cluster) -> None:
    start = [cluster.folder / "assent", "node", "run", "--passphrase-fd", "0", "--datadir"]
    done = subprocess.run([*start, cluster.kinds["node"].root], input=b"", capture_output=True, check=False)
    assert done.returncode in {2, 7}
    assert b"passphrase" in done.stderr
