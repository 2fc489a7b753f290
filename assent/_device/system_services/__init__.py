"""Describe this installation to the system's service manager: systemd, or launchd on macOS."""
