import re

QUICK = CI = UNORDERED = ()


def matches(pattern, nodeid):
    return re.fullmatch(".*".join(map(re.escape, f"*/{pattern}*".split("*"))), nodeid) is not None
