"""`assent node log`: its options, and its output as text, JSON and CSV.

Start with `command`. The log is read in `assent._device.node_log`.
"""
