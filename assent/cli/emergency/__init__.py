"""The commands that prepare for a loss or theft, and those that end one: backups, freezes, recovery and audits."""
