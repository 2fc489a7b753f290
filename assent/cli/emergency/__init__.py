"""The commands that prepare for a loss or theft, and those that end one: backups, freezes, recovery and audits.

Each command has a module, also those for drills, state stores and standbys.
"""
