"""PSBTs that come from or go to other programs: reading, describing, completing and signing them.

Start with `sign_psbt`. The validation of a PSBT is in `taproot`, and the client drafts its own in
`assent._client.payments.drafting`.
"""
