"""Write `phones/release-2.tar.gz`: a phone's browser storage and its first device, as release 2 left them.

ASSENT_RELEASE_2=PATH PYTHONPATH=.:tests .venv/bin/python -m stored.sample_phone
"""

from __future__ import annotations

import json
import shutil
import tarfile
import time
from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from e2e.joined import FRIEND
from handset.browser import Browser
from handset.release_2 import HeldAtRelease2
from stored.make_sample import _packed
from stored.port_lock import alone_at
from worlds.ports import free_port

ARCHIVE = Path(__file__).with_name("phones") / "release-2.tar.gz"
COORDINATOR_PORT, GATEWAY_PORT = 29_725, 29_726

STORAGE = """(async () => {
  const hex = (data) => [...data].map((byte) => byte.toString(16).padStart(2, "0")).join("");
  const { records, things } = await new (await import("./runtime/journal.mjs")).Journal().all();
  const prf = { eval: { first: new TextEncoder().encode("assent/phone/seed/v1") } };
  const publicKey = { challenge: new Uint8Array(32), userVerification: "required", extensions: { prf } };
  const passkey = await navigator.credentials.get({ publicKey });
  return {
    records: records.map(([kind, wallet, body]) => [kind, hex(wallet), hex(body)]),
    things: Object.fromEntries(things.map(([name, value]) => [name, hex(value)])),
    secret: hex(new Uint8Array(passkey.getClientExtensionResults().prf.results.first)),
  };
})()"""


def use(held: HeldAtRelease2) -> dict[str, Any]:
    """Pair, sign one payment, refuse another, and return the phone's storage and the passkey's secret."""
    address = held.join()
    held.devices.run("offline", "stop")
    chain_port = free_port()
    chain = held.gives("regtest", "--port", str(chain_port))
    chain.see("in another terminal")
    held.pays(21, chain)
    refused = held.gives("pay", FRIEND, "22_000sat")
    held.phone.press("22\u202f000")
    held.phone.press("Refuse")
    refused.see("phone: refuses")
    held.phone.press("Done")
    held.phone.press("Lock now")
    held.phone.sees("is locked")
    return {"first_address": address, "chain_port": chain_port, "phone": held.phone.run(STORAGE)}


def main() -> None:
    endpoint, gateway = f"127.0.0.1:{COORDINATOR_PORT}", f"localhost:{GATEWAY_PORT}"
    # A folder in /tmp keeps the paths of control sockets short.
    with TemporaryDirectory(dir="/tmp") as scratch, alone_at(endpoint), closing(Browser()) as browser:
        root = Path(scratch) / "phone-2"
        root.mkdir(mode=0o700)
        with closing(HeldAtRelease2(root, browser)) as held:
            held.devices.port, held.door = COORDINATOR_PORT, gateway
            facts = use(held)
        facts |= {"endpoint": endpoint, "gateway": gateway, "left_at_ms": time.time_ns() // 1_000_000}
        (root / "facts.json").write_text(json.dumps(facts, indent=1, sort_keys=True) + "\n")
        (root / "home.passphrase").write_text("the passphrase of home\n")
        for unused in ("offline", "phone", *root.rglob("chain-for-trying")):
            shutil.rmtree(root / unused)
        for config in root.rglob("config.yaml"):
            config.write_text(config.read_text().replace(str(root), "@ROOT@"))
        with tarfile.open(ARCHIVE, "w:gz") as tar:
            tar.add(root, root.name, filter=_packed)


if __name__ == "__main__":
    main()
