"""The built page ends its set-up with the sheet, and a scan of that restores the phone."""

from contextlib import closing

from handset.holding import STARTS_S, Held
from handset.saving import saved_sheet

from assent._client.backups.leaving_files import script_sha256
from cluster.protocol.members.copies import open_backup
from cluster.protocol.wallets.backup_paper import qr_parts


def test_set_up_ends_with_a_sheet_whose_scan_restores_the_phone(browser, host, tmp_path, looked):
    with closing(Held(tmp_path, browser, host.url)) as held:
        held.invite()
        held.devices.join("offline")
        held.compare()
        held.phone.at("first-address", STARTS_S)
        [address] = held.devices.addresses()
        sheet = saved_sheet(held.phone)
        assert address in sheet and script_sha256() in sheet and 'class="warning"' not in sheet
        held.phone.close()

        codes = qr_parts(open_backup(sheet.encode())[0])
        (tmp_path / "scan.txt").write_text(
            "".join(f"QR-Code:{code}\r\n" for code in codes), encoding="utf-16"
        )
        phone = held.phone = browser.phone(host.url)
        phone.at("join", STARTS_S)
        phone.type("Invitation link", f"#d={held.door}")
        phone.press("Continue")
        phone.choose("The wallet's backup", tmp_path / "scan.txt")
        phone.type("Seed phrase", " ".join(held.words))
        looked(phone, "bring-back-by-scan")
        phone.press("Restore this phone")
        phone.at("home", STARTS_S)
        phone.sees("savings")
