"""What clients ask of a host, its answers, and what follows from them about each channel.

Start with `requests` for channels, and with `payments` for payments and invoices. `ability` says what a channel can
do now.
"""
