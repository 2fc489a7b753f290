"""Creates a wallet, or imports one that the cluster has.

`keygen` proposes a wallet to a running cluster. A cluster's first wallet comes from `assent._device.joining`.
"""
