"""The replacement for conftest.py inside Pyodide, and the names of the tests that cannot run there."""

from __future__ import annotations

import os
import sys
from types import ModuleType, SimpleNamespace

import coincurve
import pytest
import wallycore
import yaml
from hypothesis import HealthCheck, settings
from in_pyodide import more_wally
from yaml.loader import SafeLoader

from curve import SecretScalar

KERNEL = "Bitcoin Core's kernel is not built for WebAssembly"
PROCESS = "Pyodide starts no process"
THREADS = "Pyodide has no threads"

SKIPPED = {
    "test_attack_context.py::test_a_complaint_is_raised_in_its_own_thread": THREADS,
    "test_curve_ecdsa.py::test_another_library_verifies_it_and_its_s_is_low": "`cryptography` is not in the page",
    "test_curve_secret.py::test_secrets_that_outlive_the_interpreter_are_silent": PROCESS,
    "test_musig2_against_ecc.py::test_and_with_its_arithmetic_in_python": PROCESS,
    "test_bip373.py::test_a_wallet_reads_its_own_and_finishes_it": KERNEL,
    "test_taproot_chain.py::test_a_key_path_spend_is_mined": KERNEL,
    "test_taproot_chain.py::test_change_can_be_spent_again": KERNEL,
    "test_taproot_chain.py::test_a_coin_with_another_amount_is_refused": KERNEL,
    "test_taproot_chain.py::test_a_chain_survives_its_process_and_garbage": KERNEL,
    "test_swaps.py::test_bitcoin_takes_claim_and_refund_and_nothing_else": KERNEL,
    "test_taproot_final.py::test_without_the_c_back_end_nothing_starts": PROCESS,
    "test_settings_yaml.py::test_without_libyaml_nothing_is_read": PROCESS,
    "test_settings_yaml.py::test_files": "Pyodide has no named pipes",
}


class PrivateKey:
    """The subset of coincurve that the swap tests need to create keys."""

    def __init__(self, secret: bytes) -> None:
        self.secret = secret
        self.public_key = SimpleNamespace(format=SecretScalar.from_bytes(secret).point().to_bytes)

    def to_int(self) -> int:
        return int.from_bytes(self.secret)


def pytest_configure() -> None:
    is_same = os.environ.get("ASSENT_HYPOTHESIS") == "ci"
    slow = [HealthCheck.too_slow]
    settings.register_profile(
        "pyodide",
        deadline=None,
        suppress_health_check=slow,
        max_examples=50,
        database=None,
        derandomize=is_same,
    )
    settings.load_profile("pyodide")
    # Files that import the kernel have other tests too. A test that uses it, and is not named above, fails.
    sys.modules["pbk"] = ModuleType("pbk")
    coincurve.PrivateKey = PrivateKey
    yaml.SafeLoader = SafeLoader
    for name, value in vars(more_wally).items():
        vars(wallycore).setdefault(name, value)


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    for item in items:
        name = item.nodeid.partition("[")[0].rpartition("/")[2]
        if name in SKIPPED:
            item.add_marker(pytest.mark.skip(reason=f"{name.partition('::')[2]}: {SKIPPED[name]}"))
