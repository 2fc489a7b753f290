"""The phone app's logic: pairing with a cluster, running as a signing node or an approver, and storing state.

It runs in the browser, under Pyodide. Start with `browser`, the bridge from JavaScript, and then `phone` and
`acts`. The other loose modules run the phone as a node, and keep its keys and its backup.
"""
