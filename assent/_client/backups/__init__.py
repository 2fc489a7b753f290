"""Exporting a wallet's backup, and verifying and tracking its copies."""
