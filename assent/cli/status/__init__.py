"""`assent status`, and the lines that it prints for each feature."""
