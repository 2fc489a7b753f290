"""`assent status`, and the lines that it prints for each feature.

Start with `status`. A node's own summary is made in `cluster.admin.status`.
"""
