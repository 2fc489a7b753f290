"""Checks for likely mistakes in one profile or in a wallet's set of profiles."""
