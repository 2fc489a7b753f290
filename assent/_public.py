"""The names that `import assent` offers. None is ever removed."""

from assent._client.addresses.addresses import NewAddress
from assent._client.channels.closing.collected import Collected
from assent._client.channels.invoices.invoices import InvoiceStatus, OwnInvoice
from assent._client.channels.loop_out.results import LoopOut, LoopOutStatus
from assent._client.channels.payments.choosing import Via
from assent._client.events import BackendLost, Broadcast
from assent._client.payment_state.events.event_log import (
    EventApproval,
    EventDeposit,
    EventForward,
    EventInvoice,
    EventLoopOut,
    EventPayment,
    EventType,
    WalletEvent,
)
from assent._client.payments.commands.dry_run import Forecast, Preview
from assent._client.proofs.address import ProvenAddress
from assent._client.proofs.reserves import ProvenReserves
from assent._orders import Payees
from assent._owner import Node
from assent._results import InvoiceReceipt, SignedPsbt
from assent.errors import (
    AlreadyPaid,
    AuthenticationError,
    ChainError,
    ClusterError,
    ConfigError,
    Misbehaviour,
    NonceError,
    NoQuorum,
    PeerError,
    Refused,
    StateError,
    StorageFault,
    UsageError,
    Waiting,
    WrongPassphrase,
)
from assent.events import Event, Level
from assent.wallet import Wallet
from cluster.admin.control.limit_replies import AmountsShown
from cluster.admin.control.payee_requests import PayeeFound
from cluster.admin.control.pending import (
    AmountShown,
    AmountsProposed,
    ChangeShown,
    CopyAwaited,
    DecisionResult,
    Matter,
    PayeeAtNode,
    PayeeProposed,
    PolicySet,
    ProofShown,
    RemovalProposed,
    RequestShown,
    WalletProposed,
)
from cluster.admin.control.replies import FreezeState
from cluster.admin.control.status_replies import NodeStatus
from cluster.protocol.messages.spending.payee_facts import PayeeStatus
from cluster.protocol.payees.shown import KnownPayee
from cluster.protocol.payees.shown import Payment as RecognisedPayee
from cluster.protocol.records.client.payment_terms import (
    InvoiceStage,
    OnChain,
    Origin,
    Outcome,
    PaymentCondition,
    PaymentKind,
    Role,
    Status,
    StopReason,
)
from cluster.protocol.requests.service.channel_results import (
    Channel,
    ChannelCondition,
    ChannelEnding,
    ChannelForward,
    ChannelHtlc,
    ChannelMember,
    ChannelPhase,
    ChannelWallet,
    ChannelWarning,
    ChannelWarningCode,
    HintHop,
    RouteHint,
)
from cluster.protocol.requests.service.payment_results import (
    AttemptInfo,
    ChannelPayment,
    InvoiceProgress,
    NodeVerdict,
    OutputInfo,
    PayeeTexts,
    PaymentInfo,
    PaymentResult,
)
from cluster.protocol.requests.service.wallet_results import Balance, ChannelFunds, HistoryEntry, Utxo
from cluster.protocol.wallets.leaf_locks import LeafOpening
from cluster.protocol.wallets.leaf_warnings import LeafWarning

__all__ = [
    "Wallet",
    "Payees",
    "Node",
    "Balance",
    "Utxo",
    "LeafOpening",
    "LeafWarning",
    "HistoryEntry",
    "NewAddress",
    "Preview",
    "ProvenAddress",
    "ProvenReserves",
    "Forecast",
    "RecognisedPayee",
    "KnownPayee",
    "PayeeStatus",
    "PaymentResult",
    "PaymentCondition",
    "PaymentInfo",
    "OutputInfo",
    "AttemptInfo",
    "InvoiceProgress",
    "PayeeTexts",
    "Outcome",
    "NodeVerdict",
    "InvoiceReceipt",
    "SignedPsbt",
    "Status",
    "InvoiceStage",
    "StopReason",
    "PaymentKind",
    "Origin",
    "Role",
    "OnChain",
    "ChannelWallet",
    "Channel",
    "ChannelMember",
    "ChannelPhase",
    "ChannelCondition",
    "ChannelEnding",
    "ChannelHtlc",
    "ChannelForward",
    "RouteHint",
    "HintHop",
    "ChannelFunds",
    "ChannelWarning",
    "ChannelWarningCode",
    "ChannelPayment",
    "Collected",
    "LoopOut",
    "LoopOutStatus",
    "Via",
    "OwnInvoice",
    "InvoiceStatus",
    "WalletEvent",
    "EventType",
    "EventPayment",
    "EventDeposit",
    "EventInvoice",
    "EventLoopOut",
    "EventForward",
    "EventApproval",
    "Event",
    "Level",
    "Broadcast",
    "BackendLost",
    "NodeStatus",
    "FreezeState",
    "Matter",
    "ProofShown",
    "RequestShown",
    "WalletProposed",
    "CopyAwaited",
    "ChangeShown",
    "PayeeProposed",
    "AmountShown",
    "AmountsProposed",
    "AmountsShown",
    "PayeeFound",
    "RemovalProposed",
    "PayeeAtNode",
    "DecisionResult",
    "PolicySet",
    "ClusterError",
    "UsageError",
    "ConfigError",
    "StateError",
    "StorageFault",
    "Refused",
    "Waiting",
    "NoQuorum",
    "PeerError",
    "AuthenticationError",
    "WrongPassphrase",
    "Misbehaviour",
    "ChainError",
    "NonceError",
    "AlreadyPaid",
]
