"""The manual at the terminal: the names of its pages, and its search."""
