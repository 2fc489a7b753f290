"""Loop outs: payments through a channel for which a provider returns coins on the chain."""
