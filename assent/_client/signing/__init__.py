"""Asking the nodes for a signature or for their verdicts, and reporting their answers.

Start with `signing`. This package knows single requests. A payment, which may take several, is driven by
`assent._client.payments.driving`.
"""
