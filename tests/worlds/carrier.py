"""A minimal command for testing bundle transfer: it reads a bundle, optionally prompts, and outputs the bundle."""

import random
import signal
import sys

import click

from assent.cli.common.call import common
from assent.cli.common.output import Output, report_error
from assent.cli.offline.transfer import give, giving_options, take, taking_options
from cluster.errors import ClusterError


def bundle_of(size, seed=0):
    return b"assent-bundle" + random.Random(seed).randbytes(size - 13)


@click.command()
@click.option("--ask", is_flag=True)
@taking_options
@giving_options
@common
def carry(call, taking, giving, ask):
    bundle = take(call, taking)
    if ask:
        call.output.talk(f"heard <{click.prompt('Amount', err=True)}>")
    call.output.give(give(call, giving, bundle, "answer.bundle"), "")


def run(*words):
    output = Output(as_json=False)
    try:
        carry.main([str(word) for word in words], standalone_mode=False, obj=output)
    except ClusterError as error:
        return report_error(output, error)
    except click.Abort:
        return 130
    return 0


if __name__ == "__main__":
    signal.signal(signal.SIGINT, signal.default_int_handler)  # background jobs ignore SIGINT
    sys.exit(run(*sys.argv[1:]))
