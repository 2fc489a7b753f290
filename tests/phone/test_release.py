"""The service worker pins the phone's code to one release, tested in Chromium."""

import gzip
from contextlib import closing

import pytest

OFFERED = """import('./release.mjs').then(({ installed }) => new Promise((done) => {
  installed((newer) => { if (newer) done((window.newer = newer).hash); });
  navigator.serviceWorker.ready.then((registration) => {
    setInterval(() => registration.update(), 1000);
    setTimeout(() => done(`none; one waits: ${!!registration.waiting}`), 90000);
  });
}))"""
"""Checks for updates repeatedly, since a check may join one in progress that read the old release."""

NOTIFICATION = """new Promise((done) => setInterval(async () => {
  const stored = await caches.match('notification', { cacheName: 'pinned' });
  if (stored) done(stored.text());
}, 100))"""


def test_the_first_download_is_below_9_mb(browser, host):
    with closing(browser.phone(host.url)) as phone:
        phone.sees("Set up this phone")
    assert (host.folder / "assent.zip.gz").stat().st_size < sum(host.sent) < 9_000_000


def test_a_release_with_one_altered_byte_does_not_start(browser, host):
    data = bytearray((host.folder / "libassent.wasm").read_bytes())
    data[-1] ^= 1
    (host.folder / "libassent.wasm.gz").write_bytes(gzip.compress(data))
    with closing(browser.phone(host.url)) as phone:
        phone.reads("incomplete or was altered")
        assert phone.run("indexedDB.databases()") == []


@pytest.mark.parametrize("held_back", [False, True])
def test_a_new_release_waits_for_a_yes_also_when_the_app_was_closed(browser, host, held_back):
    with closing(browser.phone(host.url)) as phone:
        phone.sees("Set up this phone")
        assert phone.run(NOTIFICATION) == "Something is waiting for your answer."
        release = host.another_release(
            "texts/en/joining.mjs", "Set up this phone", "Another release", held_back=held_back
        )
        assert phone.run(OFFERED) == release
        phone.go(host.url)
        phone.sees("Set up this phone")
        assert phone.run(OFFERED) == release
        phone.run("void newer.take()")
        phone.sees("Another release")
