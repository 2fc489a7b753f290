"""Sizes, deals and reads the files of books, without holding one in memory."""
