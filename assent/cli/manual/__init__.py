"""The manual at the terminal: the names of its pages, and its search.

Start with `pages`. The manual's text is in docs/.
"""
