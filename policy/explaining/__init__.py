"""Plain-language explanations of profiles and verdicts, and the policy language reference.

Start with `prose` for a profile, and with `verdict` for a verdict. Nothing here decides anything; that is done in
`policy.judging`.
"""
