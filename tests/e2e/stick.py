"""An owner who carries one drive between `assent start --out FOLDER` and `assent offline join FOLDER`.

walk = Walk(devices)
devices.start("--offline", "offline", "--out", walk.stick.at_home)
walk.introduces()                 # steps 1 and 2; the online devices join before or after
common, code = walk.brings_plan() # steps 3 and 4; now type the codes on the online devices
walk.brings_codes({"phone": ...}) # steps 5 and 6
address = walk.makes_key()        # steps 7 to 12
"""

from e2e.joined import COMMON, OWN, QUICK, type_codes


class Stick:
    """A folder that exists on only one of two devices at a time. It counts its crossings."""

    def __init__(self, root):
        self._places = root / "stick-at-home", root / "stick-at-signer"
        self.at_home, self.at_signer = map(str, self._places)
        self.crossings = 0
        self.path.mkdir()

    @property
    def path(self):
        return self._places[self.crossings % 2]

    def carry(self):
        before = self.path
        self.crossings += 1
        before.rename(self.path)


class Walk:
    """Follows the numbered steps on the terminals in `devices.typed`."""

    def __init__(self, devices, name="offline"):
        self.devices, self.name, self.stick = devices, name, Stick(devices.root)

    @property
    def home(self):
        return self.devices.typed[self.devices.host]

    @property
    def signer(self):
        return self.devices.typed[self.name]

    def awaits(self, step):
        """Wait for a step's line, and leave what else is on that screen to be seen."""
        at = self.home if step % 2 else self.signer
        seen, at.seen = at.seen, 0
        at.see(f"Step {step} of 12: carry the drive")
        at.seen = seen

    def carries(self, *steps):
        for step in steps:
            self.awaits(step)
            self.stick.carry()

    def runs_join(self):
        return self.devices.begin(self.name, "offline", "join", self.stick.at_signer, *QUICK)

    def introduces(self):
        self.carries(1)
        self.devices.people[self.name].sets_up(self.runs_join())
        self.carries(2)

    def brings_plan(self):
        """Return the common words and the signer's code."""
        self.carries(3)
        words = self.signer.see(r"must show: +([a-z ]+)\n.*code: +([a-z ]+)\n").groups()
        self.carries(4)
        return words

    def types_online(self, common, code, *names):
        """Compare the words and type the codes on these computers of one owner. Return all codes by device."""
        terminals = {name: self.devices.typed[name] for name in names}
        assert {at.see(COMMON)[1] for at in terminals.values()} == {common}
        codes = {name: at.see(OWN)[1] for name, at in terminals.items()} | {self.name: code}
        for at in terminals.values():
            type_codes(at, codes)
        return codes

    def brings_codes(self, codes):
        self.carries(5)
        type_codes(self.signer, codes)
        self.carries(6)

    def makes_key(self):
        """Return the first address, once both commands have shown it and ended."""
        self.carries(*range(self.stick.crossings + 1, 13))
        [address] = {at.see(r"\n(bcrt1\w+)\n")[1] for at in (self.signer, self.home)}
        assert (self.signer.end(), self.home.end()) == (0, 0), self.home.screen
        return address
