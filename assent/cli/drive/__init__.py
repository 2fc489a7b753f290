"""Bundles on the drive that an owner carries across the air gap."""
