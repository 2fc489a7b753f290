"""One side of `bench/speed.py`: run a job with the code of this interpreter's environment, for each JSON line on stdin.

A line is a list of the job's name and its arguments. The reply is one line of JSON.
"""

import hashlib
import importlib.util
import json
import random
import sys
import time
from pathlib import Path

SIGNED_AT_ONCE = 100


def cpu_ms(act) -> float:
    started = time.process_time()
    act()
    return (time.process_time() - started) * 1000


def read_block(file: str) -> float:
    """Time what `chain/nodes.py` does with the payload of a `block` message."""
    from btclib.p2p import BlockPayload

    from chain.source import Seen

    def by_library():
        block = BlockPayload.parse(payload, check_validity=False).block
        assert block.header.hash == block_hash
        block.assert_valid_structure()
        return tuple(Seen.of(tx) for tx in block.transactions)

    payload = Path(file).read_bytes()
    block_hash = hashlib.sha256(hashlib.sha256(payload[:80]).digest()).digest()[::-1]
    if importlib.util.find_spec("chain.blocks") is None:
        return cpu_ms(by_library)
    from chain.blocks import transactions

    return cpu_ms(lambda: transactions(payload, block_hash))


def match_filter(file: str, count: int) -> float:
    from chain.filters import matches

    def match():
        assert not matches(bytes(32), data, scripts), "a match would end the search early"

    data, draw = Path(file).read_bytes(), random.Random(2)
    scripts = [b"\x51\x20" + draw.randbytes(32) for _ in range(count)]
    return cpu_ms(match)


def sign(folder: str, count: int) -> float:
    """Create the data directories of a 2-of-3 cluster that has signed `count` payments."""
    from bench import living

    living.audited = lambda cluster: None  # the caller audits, and times it
    with living.living(Path(folder)) as asker:
        for _ in range(count // SIGNED_AT_ONCE):
            asker.sign(asker.psbts(SIGNED_AT_ONCE, inputs=1), in_flight=16)
        time.sleep(1)  # the nodes store the last result after the client has it
    return 0.0


def main() -> None:
    jobs = {"block": read_block, "filter": match_filter, "sign": sign}
    for line in sys.stdin:
        name, *arguments = json.loads(line)
        print(json.dumps(jobs[name](*arguments)), flush=True)


if __name__ == "__main__":
    main()
