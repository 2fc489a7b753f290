"""Loop outs: payments through a channel for which a provider returns coins on the chain.

`starting` stores a loop out, and `driver` claims its coins when `rules` says that this is safe. The sealing of its
secrets is in `assent._client.channels.loop_secrets`.
"""
