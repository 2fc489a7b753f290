"""Builds the phone's page from registry packages, each pinned by hash.

Start with `page`. The page's sources are in phone/page/, and its Python is in `cluster.features.phone.device`.
"""
