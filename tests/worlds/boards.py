"""Signs statements of any kind in the board's table, and watches the exchange, in any world."""

from msgspec import inspect

from cluster.protocol.board.table import RULES, Sort
from cluster.protocol.messages.kinds import Kind

STOPS = [kind for kind, rule in RULES.items() if rule.sort is Sort.STOP]


def example(info, random):
    """Return a small value of a msgspec type."""
    match info:
        case inspect.StructType():
            required = (field for field in info.fields if field.required)
            return info.cls(**{field.name: example(field.type, random) for field in required})
        case inspect.BytesType():
            return random.randbytes(info.min_length or 0)
        case inspect.StrType():
            return "a" * max(1, info.min_length or 0)
        case inspect.IntType():
            return max(info.ge or 0, 1)
        case inspect.BoolType():
            return False
        case inspect.EnumType():
            return random.choice(list(info.cls))
        case inspect.LiteralType():
            return info.values[0]
        case inspect.VarTupleType():
            return tuple(example(info.item_type, random) for _ in range(info.min_length or 0))
        case inspect.TupleType():
            return tuple(example(item, random) for item in info.item_types)
        case inspect.UnionType():
            return None if info.includes_none else example(info.types[0], random)
        case inspect.Metadata():
            return example(info.type, random)
    raise TypeError(f"no example of {info}")


def authors_of(world, kind):
    """Return the names of the members that may sign a kind."""
    roles = {name: world.roster.role_of(seat.identity.public) for name, seat in world.seats.items()}
    return [name for name, role in roles.items() if role in RULES[kind].authors]


def act(world, name, action):
    """Run `action(turn)` as one step of any machine, and return its result."""
    machine = world.seats[name].machine
    turn = machine._turn(world.clock(name), world.entropy())
    result = action(turn)
    world.perform(name, machine._end(turn))
    return result


def sign(world, name, kind, count=1, subject=None, **options):
    """Make a machine sign well-formed statements about nothing, and return them."""
    board, info = world.seats[name].machine.board, inspect.type_info(RULES[kind].body)

    def sign_all(turn):
        return [
            board.sign(turn, kind, subject or world.entropy(), example(info, world.random), **options)
            for _ in range(count)
        ]

    return act(world, name, sign_all)


def holders(world, kept):
    """Return the running machines that have a statement."""
    return {name for name, seat in world.seats.items() if seat.machine and seat.machine.board.get(kept.id)}


def board_messages(world, ms):
    """Run the world, and return the board's messages of that time."""
    seen, hook = [], world.hook

    def watch(envelope):
        if envelope.kind is Kind.BOARD:
            seen.append(envelope)
        return hook(envelope)

    world.hook = watch
    world.run(ms=ms)
    world.hook = hook
    return seen
