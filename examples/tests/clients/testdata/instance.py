"""An instance of the services web and api. Each request gets the name of the host.

POST /break makes these two fail, and also db and cache, which are PostgreSQL and Redis.
POST /repair ends that. /health?SERVICE is the check of a service.
"""

import concurrent.futures
import http.server
import pathlib
import socket
import threading

import grpc
import redis

from page import server_options

NAME = socket.gethostname()
NAME_FILE = pathlib.Path("/srv/name")  # PostgreSQL answers with this file
SERVICES = {"web", "api", "db", "cache"}
cache = redis.Redis()
breaking = set()  # these services break after their next check
broken = set()


def fail(service):
    broken.add(service)
    if service == "db":
        NAME_FILE.unlink()
    if service == "cache":
        cache.execute_command("ACL SETUSER default -get")


def repair():
    cache.set("name", NAME)
    cache.execute_command("ACL SETUSER default +get")
    NAME_FILE.write_text(NAME)
    broken.clear()


class Web(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        path, _, service = self.path.partition("?")
        service = service or "web"
        if path == "/health" and service in breaking:
            breaking.remove(service)
            threading.Timer(0.25, fail, [service]).start()
        if service in broken:
            self.reply(503, "broken")
        else:
            self.reply(200, NAME)

    def do_POST(self):
        if self.path == "/break":
            breaking.update(SERVICES)
        else:
            repair()
        self.reply(200, "")

    def reply(self, status, text):
        self.send_response(status)
        self.send_header("Content-Length", len(text))
        if self.close_connection:
            self.send_header("Connection", "close")
        self.end_headers()
        self.wfile.write(text.encode())

    def log_message(self, *_):
        pass


def call(_, context):
    if "api" in broken:
        context.abort(grpc.StatusCode.UNAVAILABLE, "broken")
    return NAME.encode()


repair()
methods = {"Name": grpc.unary_unary_rpc_method_handler(call)}
handler = grpc.method_handlers_generic_handler("Api", methods)
api = grpc.server(concurrent.futures.ThreadPoolExecutor(), [handler], options=server_options)
api.add_insecure_port("0.0.0.0:50051")
api.start()
http.server.ThreadingHTTPServer(("", 8080), Web).serve_forever()
