"""The wallet service: the process that finishes open payments unattended, and answers other devices' requests."""
