"""Books what moved through channels, and deletes old history.

These modules write the accounts. The code that only reads them is in `assent._client.payment_state`, and the rows
of the export are in `assent._client.books`.
"""
