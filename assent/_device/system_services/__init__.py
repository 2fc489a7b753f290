"""Describe this installation to the system's service manager: systemd, or launchd on macOS.

Start with `installing`. Assent's own wallet service is another thing, and is in `assent.service`.
"""
