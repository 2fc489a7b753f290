"""PSBT validation, sighashes and the watch-only wallet.

Start with `wallet`, and then `reading`, `sighash` and `final`. `choose` and `build` draft a transaction.

A PSBT is parsed into a `Spend` and its `SigningTask`s, or refused with a code. Signatures are assembled into a
verified transaction. Parsing and hashing are done twice, by independent code that must agree. This package has
no access to policy, key shares or the network, and is the only one that uses btclib and wally.
"""

from importlib import import_module
from typing import TYPE_CHECKING

from taproot.backend import BackendMissing, require_c_backend
from taproot.framing import MAX_INPUTS, MAX_OUTPUTS, MAX_PSBT_BYTES
from taproot.keys import MAX_EXPRESSION_CHARS, ExtendedKey, WalletKey
from taproot.leaves import AFTER_IS_TIME, OLDER_IS_TIME, Leaf, leaf_hash
from taproot.lightning.invoices import payee_text, read_payee
from taproot.refusals import REFUSALS, PsbtRefused
from taproot.scripts import address_in, address_to_script, script_to_address, script_type
from taproot.spend import (
    NODE,
    OFFER,
    SIGHASH_ALL,
    SIGHASH_DEFAULT,
    ChannelPayment,
    Claim,
    FinalTransaction,
    Invoice,
    LeafFacts,
    Network,
    OutPoint,
    SignedTransaction,
    SigningTask,
    Spend,
    SpendInput,
    SpendOutput,
    Swap,
    TapLeaf,
    Unproven,
    WalletPath,
    is_lightning_payee,
    node_of,
    offer_of,
)
from taproot.wallet import CHANGE, OWN_INDEXES, RECEIVE, Child, PublicWallet, wallet_chain_code

if TYPE_CHECKING:
    from taproot.bip388 import WalletPolicy, wallet_policy
    from taproot.build import DUST_SATS, Coin, Payment, build_psbt, least_sats, name_places
    from taproot.cosign import (
        Contribution,
        fill,
        read_contributions,
        read_script_signatures,
        read_signatures,
        read_ways,
        strip,
        write_contributions,
        write_script_signatures,
    )
    from taproot.describe_psbt import PsbtFacts, inspect_psbt
    from taproot.descriptors import branch_scripts, check_own_descriptor, descriptor_scripts, same_wallet
    from taproot.final import finish, finish_transaction
    from taproot.locks import Locks
    from taproot.plain_keys import without_musig
    from taproot.previous import MAX_WITH_PREVIOUS_BYTES, without_previous
    from taproot.reading import FURTHER, read_spend
    from taproot.sighash import signing_tasks
    from taproot.weights import most_input_weight

__all__ = [
    "require_c_backend",
    "BackendMissing",
    "Network",
    "OutPoint",
    "WalletPath",
    "SpendInput",
    "SpendOutput",
    "Spend",
    "Invoice",
    "ChannelPayment",
    "Claim",
    "Swap",
    "Unproven",
    "NODE",
    "node_of",
    "OFFER",
    "offer_of",
    "is_lightning_payee",
    "read_payee",
    "payee_text",
    "SigningTask",
    "TapLeaf",
    "LeafFacts",
    "Locks",
    "ExtendedKey",
    "WalletKey",
    "MAX_EXPRESSION_CHARS",
    "Leaf",
    "leaf_hash",
    "AFTER_IS_TIME",
    "OLDER_IS_TIME",
    "SIGHASH_DEFAULT",
    "SIGHASH_ALL",
    "PsbtRefused",
    "REFUSALS",
    "MAX_PSBT_BYTES",
    "MAX_INPUTS",
    "MAX_OUTPUTS",
    "PublicWallet",
    "Child",
    "RECEIVE",
    "CHANGE",
    "wallet_chain_code",
    "MAX_WITH_PREVIOUS_BYTES",
    "without_previous",
    "read_spend",
    "FURTHER",
    "OWN_INDEXES",
    "signing_tasks",
    "Contribution",
    "fill",
    "read_contributions",
    "write_contributions",
    "read_script_signatures",
    "read_signatures",
    "read_ways",
    "write_script_signatures",
    "strip",
    "inspect_psbt",
    "PsbtFacts",
    "finish",
    "finish_transaction",
    "SignedTransaction",
    "FinalTransaction",
    "Coin",
    "Payment",
    "build_psbt",
    "address_in",
    "name_places",
    "DUST_SATS",
    "least_sats",
    "address_to_script",
    "descriptor_scripts",
    "branch_scripts",
    "same_wallet",
    "check_own_descriptor",
    "WalletPolicy",
    "wallet_policy",
    "without_musig",
    "most_input_weight",
    "script_to_address",
    "script_type",
]

_LOADED_ON_USE = {
    "bip388": ("WalletPolicy", "wallet_policy"),
    "build": ("DUST_SATS", "Coin", "Payment", "build_psbt", "least_sats", "name_places"),
    "cosign": (
        "Contribution",
        "fill",
        "read_contributions",
        "read_script_signatures",
        "read_signatures",
        "read_ways",
        "strip",
        "write_contributions",
        "write_script_signatures",
    ),
    "describe_psbt": ("PsbtFacts", "inspect_psbt"),
    "descriptors": ("branch_scripts", "check_own_descriptor", "descriptor_scripts", "same_wallet"),
    "final": ("finish", "finish_transaction"),
    "locks": ("Locks",),
    "plain_keys": ("without_musig",),
    "previous": ("MAX_WITH_PREVIOUS_BYTES", "without_previous"),
    "reading": ("FURTHER", "read_spend"),
    "sighash": ("signing_tasks",),
    "weights": ("most_input_weight",),
}

if not TYPE_CHECKING:  # type checkers must still reject a misspelled name

    def __getattr__(name: str) -> object:
        """Import the code for PSBTs and descriptors on first use, because most commands need only addresses."""
        for module, names in _LOADED_ON_USE.items():
            if name in names:
                return getattr(import_module(f"{__name__}.{module}"), name)
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
