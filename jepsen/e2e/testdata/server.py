"""A model server for the tests of services. Arguments: PORT DIRECTORY. The test controls it with files there."""

import json
import os
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

port, directory = int(sys.argv[1]), sys.argv[2]


def exists(name):
    return os.path.exists(os.path.join(directory, name))


def arrive_and_wait(name):
    """Appends a line to NAME.arrived, and returns once the file NAME exists."""
    with open(os.path.join(directory, name + ".arrived"), "a") as f:
        f.write("arrived\n")
    while not exists(name):
        time.sleep(0.01)


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def respond(self, status, text):
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())

    def begin_stream(self):
        self.send_response(200)
        self.send_header("Content-Type", "text/event-stream")
        self.send_header("Transfer-Encoding", "chunked")
        self.end_headers()

    def chunk(self, text):
        self.wfile.write(f"{len(text):x}\r\n{text}\r\n".encode())

    def do_GET(self):
        if exists("loading"):
            return self.respond(503, "loading")
        if exists("dead-" + os.environ["RC_JOB_ID"]):
            return self.respond(503, "the engine is dead")
        if self.path == "/silent":
            self.begin_stream()
            self.chunk("open\n")
            arrive_and_wait("silent")
            return self.chunk("")
        if self.path.startswith("/wait/"):
            arrive_and_wait(self.path.removeprefix("/wait/"))
        self.respond(200, f"{os.environ['RC_JOB_ID']} {os.getpid()}")

    def do_POST(self):
        """Streams the caller and the words of the prompt; these only after the test has received the caller."""
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.begin_stream()
        caller = f"{self.headers['Rc-Caller']} {self.headers['Authorization']}"
        for word in [caller, *request["messages"][-1]["content"].split()]:
            part = {"object": "chat.completion.chunk", "choices": [{"index": 0, "delta": {"content": word}}]}
            self.chunk(f"data: {json.dumps(part)}\n\n")
            arrive_and_wait("streamed")
        self.chunk("data: [DONE]\n\n")
        self.chunk("")


ThreadingHTTPServer(("127.0.0.1", port), Handler).serve_forever()
