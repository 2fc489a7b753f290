"""A client's workflows for Lightning channels: set-up, books, opening, listing and closing."""
