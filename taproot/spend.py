"""Immutable values that describe a transaction, parsed and validated once by `read_spend`.

This module uses no Bitcoin library and computes only sums. Policy evaluation and the sighashes both use these
values, so what policy approved is what gets signed.
"""

from enum import Enum
from functools import cached_property

from msgspec import Struct

from curve import Tweak

COIN_SATS = 100_000_000
MAX_MONEY_SATS = 21_000_000 * COIN_SATS

MIN_LOOP_BLOCKS = 100
"""How far ahead a loop out's timeout must be when members approve."""

SIGHASH_DEFAULT = 0x00
SIGHASH_ALL = 0x01


class Network(Enum):
    """The Bitcoin network of a wallet. Addresses for another network are rejected."""

    MAINNET = "mainnet"
    TESTNET4 = "testnet4"
    SIGNET = "signet"
    REGTEST = "regtest"


class OutPoint(Struct, frozen=True, order=True):
    """A reference to a transaction output. `txid` is 32 bytes in internal byte order, not display order."""

    txid: bytes
    vout: int

    def __str__(self) -> str:
        return f"{self.txid[::-1].hex()}:{self.vout}"


class WalletPath(Struct, frozen=True, order=True):
    """The derivation path of a wallet address. Branch 0 is receive and branch 1 is change."""

    branch: int
    index: int

    def __str__(self) -> str:
        return f"{self.branch}/{self.index}"


NODE = b"\xff"
"""The prefix that marks a payee as a Lightning node ID. Output scripts that look like such a payee are refused."""

OFFER = NODE + b"\x0c"
"""The prefix that marks a payee as the id of an offer (BOLT 12). No node ID starts with its second byte."""


def is_lightning_payee(payee: bytes) -> bool:
    """Return True if `payee` is a Lightning node or an offer, and False if it is a script."""
    return len(payee) == 34 and payee.startswith(NODE)


def offer_of(payee: bytes) -> bytes:
    """Return the offer's id (32 bytes) in `payee`, or empty bytes if the payee is no offer."""
    return payee[2:] if len(payee) == 34 and payee.startswith(OFFER) else b""


def node_of(payee: bytes) -> bytes:
    """Return the Lightning node ID (33 bytes) in `payee`, or empty bytes if the payee is no node."""
    return payee[1:] if is_lightning_payee(payee) and not offer_of(payee) else b""


class Invoice(Struct, frozen=True):
    """A Lightning invoice (BOLT 11, or BOLT 12 if it has an `offer_id`) signed by the key `payee` (33 bytes).

    `words` is its unverified description. `amount_sats` is rounded up, and is 0 if the invoice has no amount.
    If it `is_blinded`, its paths hide the node, and `payee` need not be a node's key. `issuer` is an unverified name.
    With `is_amount_chosen`, the invoice has no amount, and both amounts are the payer's.
    """

    text: str
    network: Network
    payee: bytes
    amount_sats: int
    payment_hash: bytes
    made_s: int
    expires_s: int
    words: str
    amount_msat: int = 0
    offer_id: bytes = b""
    is_blinded: bool = False
    issuer: str = ""
    is_amount_chosen: bool = False

    @property
    def policy_payee(self) -> bytes:
        """The payee that policies judge: the offer if there is one, or else the signer."""
        return OFFER + self.offer_id if self.offer_id else NODE + self.payee

    @property
    def payee_name(self) -> str:
        """`policy_payee` as `offer:ID` or `node:KEY`."""
        return f"offer:{self.offer_id.hex()}" if self.offer_id else f"node:{self.payee.hex()}"


class LoopTerms(Struct, frozen=True):
    """A loop out's terms: the provider locks `sats` for `claim_key`, and may take them back from block `timeout`.

    Both keys have 33 bytes. `claim_fee_sats` is the mining fee that the client expects to pay for its claim.
    """

    provider_key: bytes
    claim_key: bytes
    timeout: int
    sats: int
    claim_fee_sats: int

    @property
    def owed_sats(self) -> int:
        """What must come back to the wallet. The rest of the payment is the cost."""
        return self.sats - self.claim_fee_sats


class ChannelPayment(Struct, frozen=True):
    """An invoice to pay through channels, the most that routing may cost, and when its HTLCs expire at the latest.

    `last_block` is a height of the chain. `last_height` is the last height of the channel log at which it may enter.
    """

    invoice: Invoice
    max_fee_msat: int
    last_block: int
    last_height: int
    loop: LoopTerms | None = None
    channel: bytes | None = None
    """The channel that the host is asked to use. Members do not check it."""


class Claim(Struct, frozen=True):
    """A text to sign with each of some addresses of the wallet, to prove control of them (BIP 322)."""

    text: str
    paths: tuple[WalletPath, ...]


class Swap(Struct, frozen=True):
    """The terms of a submarine swap.

    The provider claims the coins with the invoice's preimage, or the wallet refunds them from block `timeout`.

    Attributes:
        provider: the provider's public key, 33 bytes.
        index: the index of the wallet's refund key on branch 2.
        is_sized: True if the claim script requires a 32-byte preimage.
        is_joint: True if the internal key aggregates both keys, False if it is the BIP 341 NUMS point.
    """

    invoice: Invoice
    provider: bytes
    index: int
    timeout: int
    is_sized: bool = False
    is_joint: bool = True


class Unproven(Struct, frozen=True):
    """Why a PSBT output failed verification as a Lightning swap: a `code` (like `swap-claim`) and a `text`."""

    code: str
    text: str


class SpendInput(Struct, frozen=True):
    """An input of a validated transaction. `path` is the wallet's derivation path for its key, or None if
    foreign.

    `refund` is set if the input takes back coins from a Lightning submarine swap, and holds that swap's terms.
    """

    outpoint: OutPoint
    amount_sats: int
    script_pubkey: bytes
    sequence: int
    sighash_type: int
    path: WalletPath | None
    refund: Swap | None = None


class SpendOutput(Struct, frozen=True):
    """A payment or change output.

    Attributes:
        address: None if the script has no address (such as OP_RETURN).
        script_type: "p2pk", "p2ms", "p2pkh", "p2sh", "p2wpkh", "p2wsh", "p2tr", "p2a", "witness_unknown",
        "nulldata" or "nonstandard".
        path: set if and only if the wallet derives `script_pubkey` at one of its `own_indexes`.
        claims_wallet: True if the PSBT claims that the output is the wallet's, which alone proves nothing.
        swap: set if the output has a valid swap proof.
        unproven: set if its swap proof failed.
        said_height: the chain height that the proof's author claims.
        settled: the payment hashes of earlier swaps whose preimages the proof includes.
        distant_path: set if the wallet derives `script_pubkey` further out, where a recovery may not look. Such an
        output is a payment. Stored records may still count it as change.
    """

    index: int
    amount_sats: int
    script_pubkey: bytes
    address: str | None
    script_type: str
    path: WalletPath | None
    claims_wallet: bool = False
    swap: Swap | None = None
    unproven: Unproven | None = None
    said_height: int = 0
    settled: frozenset[bytes] = frozenset()
    distant_path: WalletPath | None = None

    @property
    def payee(self) -> bytes:
        """Who is paid: the output script or, for a Lightning swap, a marker byte and the invoice's node ID."""
        return self.script_pubkey if self.swap is None else NODE + self.swap.invoice.payee


class LeafFacts(Struct, frozen=True):
    """The recovery leaf that a spend uses: its name, its timelock, and its threshold (`needed` of `keys`).

    `older` and `after` are as in `taproot.Leaf`, and 0 if absent.
    """

    name: str
    older: int
    after: int
    needed: int
    keys: int


class Spend(Struct, frozen=True, dict=True):
    """A validated unsigned transaction whose inputs all belong to the wallet.

    `signed_vsize` and `most_vsize` are its smallest and largest size once signed. They differ only in a t-of-n
    MuSig2 wallet, where the witness depends on who signs. `leaf` is the recovery leaf used, or None for an
    ordinary spend. `has_annex` is always False, and exists so that a policy rule can require that.

    If `channel_payment` is set, there is no transaction: no inputs, txid or size, one output whose script is the
    payee's `NODE` marker, and the fee cap as the fee. Both amounts are rounded up to whole sats.
    If `proof` is set, there is no transaction either, and no input, output, amount or fee.
    """

    network: Network
    version: int
    locktime: int
    inputs: tuple[SpendInput, ...]
    outputs: tuple[SpendOutput, ...]
    fee_sats: int
    signed_vsize: int
    unsigned_tx: bytes
    txid: bytes
    psbt_version: int
    most_vsize: int
    leaf: LeafFacts | None = None
    has_annex: bool = False
    channel_payment: ChannelPayment | None = None
    proof: Claim | None = None

    @property
    def txid_hex(self) -> str:
        """The transaction id as explorers and Bitcoin Core show it."""
        return self.txid[::-1].hex()

    @property
    def input_sats(self) -> int:
        """The sum of all coins spent."""
        return sum(coin.amount_sats for coin in self.inputs)

    @cached_property
    def outputs_to_others(self) -> tuple[SpendOutput, ...]:
        """The outputs that leave the wallet."""
        return tuple(output for output in self.outputs if output.path is None)

    @cached_property
    def paid(self) -> frozenset[tuple[bytes, int]]:
        """The payee and amount of each output that leaves the wallet."""
        return frozenset((output.payee, output.amount_sats) for output in self.outputs_to_others)

    @property
    def change_outputs(self) -> tuple[SpendOutput, ...]:
        """The outputs that pay the wallet itself, on either branch."""
        return tuple(output for output in self.outputs if output.path is not None)

    @cached_property
    def swaps(self) -> tuple[tuple[SpendOutput, Swap], ...]:
        """The outputs that are verified to fund a Lightning submarine swap, each paired with the swap's terms."""
        return tuple((output, output.swap) for output in self.outputs if output.swap is not None)

    @property
    def invoices(self) -> tuple[Invoice, ...]:
        """The invoices that it pays, by swaps or through channels."""
        paid = () if self.channel_payment is None else (self.channel_payment.invoice,)
        return (*(swap.invoice for _, swap in self.swaps), *paid)

    @property
    def is_refund(self) -> bool:
        """True if every input refunds a swap."""
        return bool(self.inputs) and all(coin.refund is not None for coin in self.inputs)

    @cached_property
    def sent_sats(self) -> int:
        """The total paid to others, excluding the fee."""
        return sum(output.amount_sats for output in self.outputs_to_others)

    @property
    def change_sats(self) -> int:
        """The total paid back to the wallet."""
        return sum(output.amount_sats for output in self.change_outputs)


def spend_of_payment(payment: ChannelPayment) -> Spend:
    """Return a payment through channels in the form that policies judge and people are shown."""
    invoice, fee_sats = payment.invoice, -(-payment.max_fee_msat // 1000)
    output = SpendOutput(0, invoice.amount_sats, invoice.policy_payee, invoice.payee_name, "lightning", None)
    return Spend(invoice.network, 2, 0, (), (output,), fee_sats, 0, b"", b"", 0, 0, channel_payment=payment)


def spend_of_claim(claim: Claim, network: Network) -> Spend:
    """Return the empty spend that stands for a proof wherever a request has one."""
    return Spend(network, 0, 0, (), (), 0, 0, b"", b"", 0, 0, proof=claim)


class TapLeaf(Struct, frozen=True):
    """A script leaf derived for one input.

    Attributes:
        hash: the leaf hash (32 bytes), which the sighash commits to.
        script: the tapscript.
        control_block: the proof that the output key commits to the leaf (BIP 341).
        keys: the x-only keys (32 bytes) in script order, of which `needed` must sign.
    """

    hash: bytes
    script: bytes
    control_block: bytes
    keys: tuple[bytes, ...]
    needed: int


class SigningTask(Struct, frozen=True):
    """Everything needed to sign one transaction input: its sighash, and the tweaks that derive its signing key.

    `tweaks` holds the two BIP 32 steps (branch, index), followed by the TapTweak for a key-path spend. Apply
    them in order to the wallet's key, or to the leaf's key for a script spend. If the leaf has several keys,
    `tweaks` is empty and each signer derives its key from `path`.
    """

    index: int
    sighash: bytes
    sighash_type: int
    tweaks: tuple[Tweak, ...]
    path: WalletPath
    leaf: TapLeaf | None = None

    @property
    def leaf_hash(self) -> bytes:
        """The leaf hash (32 bytes), or empty bytes for the key path."""
        return b"" if self.leaf is None else self.leaf.hash


class SignedTransaction(Struct, frozen=True):
    """A complete, verified transaction, ready to broadcast. `txid` is in internal order."""

    tx: bytes
    txid: bytes

    @property
    def txid_hex(self) -> str:
        """The transaction id as explorers and Bitcoin Core show it."""
        return self.txid[::-1].hex()


class FinalTransaction(SignedTransaction, frozen=True):
    """A signed, verified transaction together with its finalised PSBT."""

    psbt: bytes
