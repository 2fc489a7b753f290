"""Lists a wallet's channels for programs and screens, with their capacity and findings.

Start with `showing`. The types of its results are in `assent._client.channels.listing`, and the findings that
clients and members share are in `cluster.features.channels.admin`.
"""
