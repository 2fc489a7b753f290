"""The air-gapped signer's workflows.

Start with `signer`, which opens its data directory, and then `answering`. The online half is in
`assent._client.airgap`, and the signer's rules are in `cluster.features.airgap.device`.
"""
