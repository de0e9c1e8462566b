"""Plays the gateway's client and its API, with one request at a time."""

import re
import socket
from collections.abc import Callable
from contextlib import ExitStack
from selectors import EVENT_READ, DefaultSelector

from common import PATIENCE, Failure

RESPONSE = (
    b"HTTP/1.1 200 OK\r\nServer: api\r\nDate: Thu, 01 Jan 2026 00:00:00 GMT\r\n"
    b"Content-Type: application/json\r\nContent-Length: %d\r\nConnection: keep-alive\r\n\r\n%s"
)


class Peers:
    """The gateway's client and its API."""

    def __init__(
        self, api: socket.socket, client: socket.socket, response_body: bytes, stack: ExitStack
    ) -> None:
        self.response = RESPONSE % (len(response_body), response_body)
        self.api, self.client, self.stack = api, client, stack
        self.selector = stack.enter_context(DefaultSelector())
        self.unread: dict[socket.socket, bytes] = {}
        self.executed = 0
        for connection in (api, client):
            self.selector.register(connection, EVENT_READ, connection)

    def exchange(self, request: bytes, rest: Callable[[], None]) -> None:
        """The API calls `rest` before it responds, so that it never overtakes the gateway."""
        self.client.sendall(request)
        while ready := self.selector.select(PATIENCE):
            connection: socket.socket = ready[0][0].data
            if connection is self.api:
                accepted = self.stack.enter_context(self.api.accept()[0])
                self.selector.register(accepted, EVENT_READ, accepted)
            elif (message := self.read(connection)) is None:
                continue
            elif connection is not self.client:
                self.executed += 1
                rest()
                connection.sendall(self.response)
            elif message.startswith(b"HTTP/1.1 200"):
                return
            else:
                raise Failure(f"the gateway responded with {message!r}")
        raise Failure("the gateway did not respond")

    def read(self, connection: socket.socket) -> bytes | None:
        """Returns a message once it is whole."""
        try:
            data = connection.recv(65536)
        except ConnectionResetError:
            # That is how the gateway ends a connection to the API.
            data = b""
        if not data:
            if connection is self.client:
                raise Failure("the gateway closed the connection")
            self.selector.unregister(connection)
        message = self.unread.pop(connection, b"") + data
        head, is_whole, body = message.partition(b"\r\n\r\n")
        length = re.search(rb"(?i)content-length: *(\d+)", head)
        if is_whole and length and len(body) >= int(length[1]):
            return message
        self.unread[connection] = message
        return None
