"""A node's checks of a proposed channel wallet, and the first policy that it gives that wallet.

Start with `keygen`. The verdict on each new channel is in `cluster.features.channels.signer.judging`.
"""
