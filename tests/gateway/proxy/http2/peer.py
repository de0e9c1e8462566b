"""A client of HTTP/2 that does what a test says, frame by frame.

Reads expressions from standard input and writes the value of each as a line of JSON. Arguments: the
port, and how many bytes of an answer the client accepts (0 for any number).
"""

import json
import socket
import sys

from h2 import config, connection, events, exceptions, settings
from hyperframe.frame import ContinuationFrame, HeadersFrame

port, window = map(int, sys.argv[1:])
wire = socket.create_connection(("127.0.0.1", port), timeout=90)
wire.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
# Sends whatever the test wants, whether it is allowed or not.
client = connection.H2Connection(
    config.H2Configuration(
        client_side=True,
        header_encoding="utf-8",
        validate_outbound_headers=False,
        normalize_outbound_headers=False,
    )
)
if window:
    initial = {settings.SettingCodes.INITIAL_WINDOW_SIZE: window}
    client.local_settings = settings.Settings(client=True, initial_values=initial)

GOAWAY = 7

streams = {}
end = {"closed": False, "goaway": None, "last_stream": None}
unread = b""


def flush():
    try:
        wire.sendall(client.data_to_send())
    except OSError:
        end["closed"] = True


def head(stream, *lines, key=None, method="POST", path="/v1/charges", authority="api.test", last=False):
    """Sends a request head of the caller `alice`."""
    pseudo = {":method": method, ":scheme": "http", ":path": path, ":authority": authority}
    fields = [(name, value) for name, value in pseudo.items() if value is not None]
    fields.append(("x-api-key", "alice-secret"))
    if key:
        fields.append(("idempotency-key", key))
    client.send_headers(stream, [*fields, *lines], end_stream=last)
    flush()


def data(stream, text, last=False):
    client.send_data(stream, text.encode(), end_stream=last)
    flush()


def post(stream, key, *lines):
    """Sends the same payment as the other clients of the tests."""
    head(stream, *lines, key=key)
    data(stream, "amount=5", last=True)


def reset(stream, code=0):
    client.reset_stream(stream, code)
    flush()


def endless_head():
    """Sends CONTINUATION frames until the server ends the connection."""
    try:
        wire.sendall(HeadersFrame(1, b"\x00\x01x\x01y").serialize())
        while True:
            wire.sendall(ContinuationFrame(1, b"\x00\x01x\x01y" * 3000).serialize())
    except OSError:
        end["closed"] = True
    return end


def frames(received):
    """Returns whole frames, except for GOAWAY, after which the library would accept no others."""
    global unread
    unread += received
    whole = b""
    while len(unread) >= 9 and len(unread) >= (length := 9 + int.from_bytes(unread[:3], "big")):
        frame, unread = unread[:length], unread[length:]
        if frame[3] == GOAWAY:
            end["last_stream"] = int.from_bytes(frame[9:13], "big")
            end["goaway"] = int.from_bytes(frame[13:17], "big")
        else:
            whole += frame
    return whole


def read():
    """Reads once. Returns false at the end of the connection."""
    try:
        received = wire.recv(65536)
    except ConnectionError:
        received = b""
    if not received:
        end["closed"] = True
        return False
    for event in client.receive_data(frames(received)):
        stream = streams.setdefault(getattr(event, "stream_id", None), {"body": ""})
        if isinstance(event, events.ResponseReceived):
            stream["headers"] = dict(event.headers)
            stream["status"] = int(stream["headers"][":status"])
        elif isinstance(event, events.DataReceived):
            stream["body"] += event.data.decode()
            if event.flow_controlled_length and not window:
                client.acknowledge_received_data(event.flow_controlled_length, event.stream_id)
        elif isinstance(event, events.StreamEnded):
            stream["ended"] = True
        elif isinstance(event, events.StreamReset):
            stream["reset"] = int(event.error_code)
        elif isinstance(event, events.PingAckReceived):
            end["pinged"] = True
    flush()
    return True


def answers(*wanted):
    """Waits until these streams have ended, whichever way."""
    def has_ended(stream):
        return {"ended", "reset"} & streams.get(stream, {}).keys()

    while not all(map(has_ended, wanted)) and read():
        pass
    return [streams.get(stream, {}) for stream in wanted]


def ping():
    """Waits until the server has read everything so far."""
    end["pinged"] = False
    client.ping(b"oncegate")
    flush()
    while not end["pinged"] and read():
        pass


def until_closed():
    while read():
        pass
    return end


client.initiate_connection()
flush()
for line in sys.stdin:
    try:
        result = {"ok": eval(line)}
    except exceptions.H2Error as error:
        result = {"error": repr(error)}
    print(json.dumps(result), flush=True)
