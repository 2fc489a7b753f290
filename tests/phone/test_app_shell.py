"""The app's copy of the page in Chromium, without passkeys or a service worker; a script answers for the Keystore."""

from __future__ import annotations

import re
import shutil
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace

import pytest
from handset.browser import Browser, Phone
from handset.holding import Held

from assent._device.phone.page_files import page_folder
from bench.phone import hosted
from cluster.errors import ConfigError
from phone.build.shell import SHELL, carried

pytestmark = pytest.mark.slow

KEYSTORE = Path(__file__).with_name("keystore.js").read_text(encoding="utf-8")


@pytest.fixture
def keys(browser: Browser, tmp_path: Path) -> Iterator[Phone]:
    for page in (SHELL.parent / "page", SHELL / "page"):
        shutil.copytree(page, tmp_path, dirs_exist_ok=True, ignore=shutil.ignore_patterns("index.html"))
    with hosted(tmp_path) as (url, _), closing(browser.phone(url, script=KEYSTORE)) as phone:
        phone.run('import("/passkey.mjs").then((all) => { window.keys = all; })')
        yield phone


def exported(file: Path) -> set[str]:
    return set(re.findall(r"^export (?:async )?\w+ (\w+)", file.read_text(encoding="utf-8"), re.MULTILINE))


@pytest.mark.parametrize("name", ["passkey.mjs", "release.mjs"])
def test_a_module_offers_all_of_the_one_that_it_replaces(name: str) -> None:
    assert set() < exported(SHELL.parent / "page" / name) <= exported(SHELL / "page" / name)


def test_the_app_does_not_warn_of_a_web_address(keys: Phone) -> None:
    assert keys.run("import('/views/joining.mjs').then((all) => all.addressWarning())") == ""


def test_a_new_key_leaves_the_older_one(keys: Phone) -> None:
    older = keys.run("keys.make('a').then((made) => window.older = made)")
    newer = keys.run("keys.make('b')")
    assert older["secret"] != newer["secret"]
    assert keys.run("keys.unlock(older.passkey)") == older["secret"]
    assert keys.run("Object.keys(localStorage).filter((name) => name[0] !== '1')") == []


@pytest.mark.parametrize(
    ("script", "words"),
    [
        ("keys.unlock(new Uint8Array(16))", "seed phrase"),
        ("localStorage['1 assent.key.00'] = 'ab', keys.unlock([0])", "does not give the key"),
        ("keystore.strong = false, keys.make('a')", "no face or finger"),
        ("keystore.fault = '16', keys.make('a')", "Try again"),
        ("delete window.Capacitor, keys.make('a')", "only inside the app"),
    ],
)
def test_what_fails_says_why(keys: Phone, script: str, words: str) -> None:
    assert words in keys.run(f"({script}).catch((error) => error.message)")


@pytest.mark.slow
@pytest.mark.patient
def test_the_app_joins_and_opens_again(browser: Browser, tmp_path_factory: pytest.TempPathFactory) -> None:
    root = tmp_path_factory.mktemp("app")
    try:
        carried(page_folder(), root / "www")
    except ConfigError:
        pytest.skip("NO TEST OF THE APP: `make phone` was not run")
    with hosted(root / "www") as (url, _):
        app = SimpleNamespace(phone=lambda link: browser.phone(link, script=KEYSTORE))
        with closing(Held(root, app, url)) as held:
            held.join()
            held.phone.reload()
            held.opens()
            assert held.phone.faults()[0] == []
