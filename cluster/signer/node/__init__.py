"""The signing node's state machine: it holds a share, applies its policy, asks its owner and signs.

Start with `node`. The loose modules are its frame and the `vault`, which holds its secrets. A request is judged in
`deciding`, remembered in `requests` and signed in `signing`.
"""
