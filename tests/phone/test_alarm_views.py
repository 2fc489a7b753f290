"""Every alarm of a node that the page can show says what to do next."""

import re

from assent._client.status.node_alarms import _HAPPENED, is_often_brief
from cluster.admin.control.status_replies import Alarm
from cluster.admin.status import node_facts
from cluster.protocol.records.signer.oracles import ORACLE_CONFLICT
from cluster.signer.node.deciding import chain
from cluster.signer.peers.lives import ROLLED_BACK, TWO_LIVES
from policy.judging.tags import CHAIN_TAGS

CODES = (
    *(node_facts.ROLLBACK, node_facts.POLICY_OUTDATED, node_facts.RESTART_NEEDED, TWO_LIVES, ROLLED_BACK),
    *(chain.WENT_BACK, chain.STANDS_STILL, chain.UNREQUESTED_SPEND, *CHAIN_TAGS, ORACLE_CONFLICT),
    *("roster-split", "stop-lifted", "version-mismatch"),
)
"""The lasting alarms that a first device reports. It leaves out silent peers and channels."""

NEXT_STEP = re.compile(r"\. (Ask|Check|Delete|Install|Put|Replace|Restart|Set|Suspend) ")

NOTICES = "[...document.querySelectorAll('.banners .notice')].map((notice) => notice.textContent)"


def first_device_reports(at, *codes, about="phone"):
    at.worker.acts["node-alarms"] = lambda **_: {"alarms": [{"code": code, "about": about} for code in codes]}
    at.worker.goes_on(lambda: None)


def own_node_raises(at, *codes, about):
    ask = at.worker.ask

    def with_alarms(request, **how):
        reply = ask(request, **how)
        if request["do"] == "status":
            reply["heads"]["alarms"] = [{"code": code, "about": about, "do": ""} for code in codes]
        return reply

    at.worker.ask = with_alarms
    at.worker.goes_on(lambda: None)


def test_the_list_has_every_alarm_that_owners_are_notified_of():
    lasting = {code for code in _HAPPENED if not is_often_brief(Alarm(code, "home", ""))}
    assert lasting <= set(CODES)


def test_every_alarm_has_a_text_with_its_next_step(handler, looked):
    at = handler()
    first_device_reports(at, *CODES, "from-the-future", about="home")
    at.phone.reads("app cannot explain")
    notices = [text for text in at.phone.run(NOTICES) if "alarm about" in text or "disagree" in text]
    assert len(notices) == len(CODES) - len(CHAIN_TAGS) + 2
    assert [text for text in notices if not NEXT_STEP.search(text)] == []
    assert ["from-the-future" in text for text in notices if "app cannot explain" in text] == [True]
    looked(at.phone, "home-every-alarm")


def test_only_a_devices_name_gets_into_a_command(handler):
    at = handler()
    first_device_reports(at, TWO_LIVES, about="phone; reboot")
    at.phone.reads("Two copies of")
    at.phone.unfold("On the computer")
    at.phone.reads("assent quarantine end --peer NAME")


def test_this_devices_own_alarms_reach_home_and_a_doubted_device_can_be_trusted_again(handler, looked):
    at = handler()
    own_node_raises(at, *CHAIN_TAGS, ORACLE_CONFLICT, ROLLED_BACK, "peer-hidden", about="offline")
    at.phone.reads("An oracle has lied")
    assert at.phone.text.count("no recent news of the Bitcoin network") == 1
    assert at.phone.text.count("An alarm about") == 3
    at.phone.press("may have forgotten payments")
    at.phone.at("devices")
    at.phone.reads("Trust offline again")
    looked(at.phone, "devices-alarms")
