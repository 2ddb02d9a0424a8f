"""A mail server and an HTTP server that record the messages they accept."""

import base64
import email
import email.policy
import http.server
import socketserver
import ssl
import threading
import time
from contextlib import suppress

from harness import certificates


class Inbox(socketserver.ThreadingTCPServer):
    """Refuses connections until `start`."""

    daemon_threads = True

    def __init__(self, address: str, handler: type[socketserver.BaseRequestHandler]) -> None:
        super().__init__((address, 0), handler, bind_and_activate=False)
        self.server_bind()
        self.authority = f"{address}:{self.server_address[1]}"
        self.messages: list[str] = []
        self.logins: set[str] = set()
        self.heartbeats = 0
        # The greetings and mailboxes that the mail server refuses.
        self.refused = {"[127.0.0.1]"}
        # The mailboxes that it defers once, and those that it has accepted.
        self.deferred: set[str] = set()
        self.recipients: list[str] = []
        self.confirmation_delay_s = 0
        self.message_ids: set[str] = set()
        self.bodies_by_path: dict[str, str] = {}
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.root = certificates.create(f"root-{self.server_address[1]}")
        certificates.sign("inbox", self.root.stem, f"IP:{address}")
        self.tls.load_cert_chain("inbox.pem", "inbox.key")

    def start(self, only_tls: bool = False) -> None:
        if only_tls:
            self.socket = self.tls.wrap_socket(self.socket, server_side=True)
        self.server_activate()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def count(self, text: str) -> int:
        return sum(text in message for message in self.messages)


class Http(http.server.BaseHTTPRequestHandler):
    server: Inbox

    def do_GET(self) -> None:
        self.server.heartbeats += 1
        self.accept()

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        self.server.bodies_by_path[self.path] = body
        if login := self.headers["Authorization"]:
            self.server.logins.add(base64.b64decode(login.removeprefix("Basic ")).decode())
        self.server.messages.append(f"{self.headers['Title']}\n{body}")
        self.accept()

    def accept(self) -> None:
        self.send_response_only(204)
        self.end_headers()


class Smtp(socketserver.StreamRequestHandler):
    """Offers a login only over TLS."""

    server: Inbox

    # A client that does not trust the certificate ends the handshake.
    def handle(self) -> None:
        with suppress(ssl.SSLError):
            self.converse()

    def converse(self) -> None:
        self.reply("220 ready")
        while words := self.rfile.readline().decode().split():
            argument = words[-1].removeprefix("TO:").strip("<>")
            if argument in self.server.refused:
                self.reply("550 not welcome here")
            elif argument in self.server.deferred:
                self.server.deferred.remove(argument)
                self.reply("451 try again later")
            elif words[0] == "RCPT":
                self.server.recipients.append(argument)
                self.reply("250 ok")
            elif words[0] == "EHLO" and not {".", "["} & set(argument):
                self.reply("504 need a fully qualified name")
            elif words[0] == "EHLO":
                self.reply("250-hello")
                self.reply("250 AUTH PLAIN" if isinstance(self.request, ssl.SSLSocket) else "250 STARTTLS")
            elif words[0] == "STARTTLS":
                self.reply("220 ready")
                self.request = self.server.tls.wrap_socket(self.request, server_side=True)
                self.setup()
            elif words[0] == "AUTH":
                self.server.logins.add(base64.b64decode(words[2]).decode())
                self.reply("235 accepted")
            elif words[0] == "DATA":
                self.reply("354 continue")
                self.read_message()
                time.sleep(self.server.confirmation_delay_s)
                self.reply("250 queued")
            else:
                self.reply("221 bye" if words[0] == "QUIT" else "250 ok")

    def read_message(self) -> None:
        data = b""
        while (line := self.rfile.readline()) not in (b".\r\n", b""):
            data += line.removeprefix(b".")
        message = email.message_from_bytes(data, policy=email.policy.default)
        self.server.message_ids.add(message["Message-ID"])
        self.server.messages.append(f"{message['Subject']}\n{message.get_content()}")

    def reply(self, line: str) -> None:
        self.wfile.write(f"{line}\r\n".encode())
