"""Collects what a chain source reports."""

from chain.source import Reporter


class Reports(Reporter):
    def __init__(self):
        self.steps, self.warnings = [], []

    def progress(self, step, done, total):
        self.steps.append((step, done, total))

    def warn(self, text):
        self.warnings.append(text)
