"""A web host for static files, on loopback, with a copy of the built page."""

from __future__ import annotations

import hashlib
import json
import threading
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from assent._device.phone.page_files import page_folder, publish_page


class Host(ThreadingHTTPServer):
    """The web server. While `is_off` is set, it drops every connection. `sent` has the size of each body."""

    request_queue_size = 64

    def __init__(self, folder: Path) -> None:
        self.folder, self.release, self.is_off = folder, publish_page(page_folder(), folder)[0], False
        self.sent: list[int] = []
        super().__init__(("127.0.0.1", 0), partial(_Quiet, directory=str(folder)))
        self.where = f"localhost:{self.server_port}"
        self.url = f"http://{self.where}/"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def verify_request(self, *_) -> bool:
        return not self.is_off

    def another_release(self, name: str, old: str, new: str, *, held_back: bool = False) -> str:
        """Change one file, update the manifest, and return the new release. A `held_back` worker does not activate."""
        data = (self.folder / name).read_text().replace(old, new).encode()
        (self.folder / name).write_bytes(data)
        listed = json.loads((self.folder / "files.json").read_text())
        text = json.dumps({**listed, name: {"sha256": hashlib.sha256(data).hexdigest()}})
        (self.folder / "files.json").write_text(text)
        before, self.release = self.release, hashlib.sha256(text.encode()).hexdigest()
        beside = self.folder / "sw.new"  # the browser may poll at any time, and must not see a partial file
        worker = (self.folder / "sw.js").read_text().replace(before, self.release)
        beside.write_text(worker.replace("await skipWaiting();", "") if held_back else worker)
        beside.replace(self.folder / "sw.js")
        return self.release

    def server_close(self) -> None:
        self.shutdown()
        super().server_close()


class _Quiet(SimpleHTTPRequestHandler):
    def copyfile(self, source, outputfile) -> None:
        body = source.read()
        self.server.sent.append(len(body))
        outputfile.write(body)

    def log_message(self, *_) -> None:
        pass
