"""The built page starts another worker if WebAssembly traps while the interpreter loads."""

from contextlib import closing

import pytest
from handset.holding import STARTS_S

pytestmark = pytest.mark.patient

# Each start adds a cache, which outlives its worker.
FAILING = """import { begin as real } from "./real.mjs";
export async function begin(parts) {
  const starts = (await caches.keys()).length;
  await caches.open(String(starts));
  if (starts < %d) throw new %s("Out of bounds");
  return real(parts);
}"""


@pytest.mark.parametrize(
    ("error", "failures", "view", "starts"),
    [
        ("WebAssembly.RuntimeError", 2, "join", 3),
        ("WebAssembly.RuntimeError", 9, "stopped", 3),
        ("Error", 1, "stopped", 1),
    ],
)
def test_only_a_crash_is_tried_again_and_only_twice(browser, host, error, failures, view, starts):
    loader = host.folder / "runtime" / "python.mjs"
    loader.rename(loader.with_name("real.mjs"))
    loader.write_text(FAILING % (failures, error))
    # The service worker would refuse the changed file.
    (host.folder / "release.mjs").write_text("export async function installed() {}")
    with closing(browser.phone(host.url)) as phone:
        phone.at(view, STARTS_S)
        assert phone.run("caches.keys().then((all) => all.length)") == starts
