"""Workflows that set up, run and recover a device. They never print or prompt.

Each subpackage is one subject; begin with `joining`. The loose modules are what they share. Paying and the other
workflows of a client are in `assent._client`.
"""
