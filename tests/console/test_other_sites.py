"""What the pages of other sites can do to a member."""

import http.server
import threading
import unittest

from support import Store, b64, browser, cluster

# Tries each way in which a script can put a key. Returns those whose answer it could read.
ATTEMPTS = """async ([url, keys]) => {
  const put = (way, options) => fetch(`${url}/v3/kv/put`, { method: "POST", body: `{"key": "${keys[way]}"}`, ...options })
    .then((answer) => answer.ok && way, () => false);
  const socket = new Promise((resolve) => {
    const socket = new WebSocket(`${url.replace("http", "ws")}/v3/kv/put`);
    socket.onopen = () => socket.send(`{"key": "${keys.socket}"}`);
    socket.onmessage = () => resolve("socket");
    socket.onclose = () => resolve(false);
  });
  const json = put("json", { headers: { "Content-Type": "application/json" } });
  return (await Promise.all([json, put("blind", { mode: "no-cors" }), socket])).filter(Boolean);
}"""
WAYS = ["json", "blind", "socket"]


class EmptyPage(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.end_headers()

    def log_message(self, *_):
        pass


class OtherSites(unittest.TestCase):
    def setUp(self):
        site = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), EmptyPage))
        threading.Thread(target=site.serve_forever).start()
        self.addCleanup(site.shutdown)
        self.site = f"http://127.0.0.1:{site.server_port}"
        self.page = self.enterContext(browser().new_context()).new_page()

    def written(self, flags, host, page=None):
        """Returns the ways that work for a page, which by default comes from the member at this host."""
        with cluster(flags=flags) as started:
            store = Store(started.client_urls[0])
            url = store.url.replace("127.0.0.1", host)
            self.page.goto(page or f"{url}/version")
            answered = self.page.evaluate(ATTEMPTS, [url, {way: b64(way) for way in WAYS}])
            written = [way for way in WAYS if store.pair(way)]
            # A browser hides the answer to a blind request from a page of another origin.
            self.assertEqual(answered, [way for way in written if way != "blind" or not page])
            return written

    def test_a_page_on_another_port_needs_the_flag(self):
        self.assertEqual(self.written((), "127.0.0.1", self.site), [])
        self.assertEqual(self.written((f"--cors={self.site}",), "127.0.0.1", self.site), WAYS)

    def test_a_page_whose_name_resolves_to_the_member_needs_the_flag(self):
        self.assertEqual(self.written((), "rebound.test"), [])
        self.assertEqual(self.written(("--cors=*",), "rebound.test"), [])
        self.assertEqual(self.written(("--host-whitelist=rebound.test,127.0.0.1",), "rebound.test"), WAYS)
        self.assertEqual(self.written((), "localhost"), WAYS)
