"""What a coordinator and an air-gapped signer both know about bundles.

Start with `bundles`. The structs of a bundle are in `cluster.protocol.messages.spending.offline`.
"""
