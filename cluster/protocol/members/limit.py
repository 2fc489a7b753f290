"""The limit of every change of nodes, in words."""

LIMIT = (
    "Old seed phrases and an old backup give the old shares for ever, so as many of them as the old threshold still "
    "spend everything. Replacing a device repairs a loss. After a theft it only shuts the thief out of the cluster's "
    "work; the coins must still move (`assent wallet move`, on an online device)."
)
"""What an owner must read before proposing or approving a change of nodes."""
