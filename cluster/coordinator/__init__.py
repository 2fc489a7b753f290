"""The coordinator, which relays messages and assembles signing quorums. It holds no wallet secret and no policy.

Start with `coordinator`. `signing` and `wallets` run the protocols, and the loose modules relay messages, answer
queries and track the peers. It does no I/O: `cluster.main.serving_coordinator` runs it. Its parts for channels,
phones and air-gapped signers are in `cluster.features`.
"""
