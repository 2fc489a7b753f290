"""Lightning channels that the nodes of a wallet hold together.

`host` proposes each change and `signer` checks it at a member, by the rules of `lightning`. The loose modules plug
them into a coordinator and a node. A client's workflows are in `assent._client.channels`.
"""
