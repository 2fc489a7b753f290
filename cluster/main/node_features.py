"""The features of a node on a computer, in the order in which they get records and time."""

from cluster.admin.policy.payee_verbs import PAYEES
from cluster.features.airgap.admin import AIR_GAP
from cluster.features.channels.feature import CHANNEL_KEYGEN, CHANNELS
from cluster.features.oracles.feature import ORACLES
from cluster.features.proofs.feature import PROOFS

NODE_FEATURES = (AIR_GAP, PAYEES, ORACLES, CHANNEL_KEYGEN, CHANNELS, PROOFS)
