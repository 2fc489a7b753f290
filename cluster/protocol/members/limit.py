"""The limit of every change of nodes, in words. This imports nothing, since all commands load it."""

LIMIT = (
    "Old seed phrases and an old backup give the old shares for ever, so as many of them as the old threshold still "
    "spend everything. Replacing a device repairs a loss. After a theft it only shuts the thief out of the cluster's "
    "work; the coins must still move (`assent wallet move`, on an online device)."
)
"""What every screen about a change of nodes must say."""
