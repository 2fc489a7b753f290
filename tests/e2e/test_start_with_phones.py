"""`assent start --phone` on a terminal, with the built app and a TLS proxy in front of the gateway."""

import json
import re

import pytest
from e2e.joined import QUICK, Devices
from worlds.ports import free_port
from worlds.tls_proxy import Authority, TlsProxy

from assent._device.phone.page_files import page_folder
from cluster.errors import ConfigError


def test_the_answer_is_tested_before_during_and_after_the_set_up(tmp_path, monkeypatch):
    try:
        page_folder()
    except ConfigError:
        pytest.skip("the phone's page is not built: make phone")
    authority, devices = Authority(tmp_path), Devices(tmp_path, names=("home", "laptop"))
    monkeypatch.setenv("SSL_CERT_FILE", str(authority.file))

    def tested():
        return json.loads(devices.run("home", "phone", "test", "--json").stdout)

    try:
        with TlsProxy(authority.issue("home.localhost", -1), free_port()) as proxy:
            options = ("--listen", f"127.0.0.1:{devices.port}", "--devices", "2", "--threshold", "2", *QUICK)
            home = devices.begin("home", "start", "--phone", *options)
            home.answer("Your choice.*: ", "3")
            proxy.target = int(home.see(r"--to 127.0.0.1:(\d+)")[1])
            home.answer("phones will use: ", f"home.localhost:{proxy.port}")
            home.see("FAILED +certificate: .* has expired")
            proxy.pem = authority.issue("home.localhost")
            home.answer("test again.*: ", "")
            home.see("ok +app: ")
            home.answer("called.*: ", "home")
            devices.people["home"].sets_up(home)
            devices.invitation = home.see(r"assent join (\S+)")[1]
            home.see(re.escape(f"https://home.localhost:{proxy.port}/#j=home.localhost:{proxy.port}/"))
            home.see("valid for 24 hours")
            assert tested()["ok"]
            devices.join("laptop")
            devices.compare()
            devices.addresses()
            assert tested().items() >= {"ok": True, "running": True}.items()
    finally:
        devices.close()
