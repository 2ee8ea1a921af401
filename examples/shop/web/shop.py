"""A small shop: orders go into PostgreSQL, and Redis counts the visitors."""
import json
import os
import signal
import socket
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import psycopg2
import redis


def connect():
    return psycopg2.connect(host="db", dbname="postgres", user="shop", password=os.environ["PASSWORD"], connect_timeout=3)


def wait_for_database():
    # An exit would also retry, but the kubelet's back-off grows to minutes while the database starts.
    while True:
        try:
            return connect()
        except psycopg2.OperationalError as error:
            print("waiting for the database:", error, flush=True)
            time.sleep(2)


class Shop(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        if self.path == "/ready":
            with connect():
                self.answer(200, "ready")
        elif self.path == "/orders":
            with connect() as db, db.cursor() as rows:
                rows.execute("SELECT id, item FROM orders ORDER BY id")
                self.answer(200, [{"id": i, "item": item} for i, item in rows.fetchall()])
        else:
            self.answer(200, {"visitor": redis.Redis("cache").incr("visitors"), "pod": os.environ["HOSTNAME"]})

    def do_POST(self):
        item = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        with connect() as db, db.cursor() as rows:
            rows.execute("INSERT INTO orders (item) VALUES (%s) RETURNING id", (item,))
            order = rows.fetchone()[0]
        self.answer(201, {"id": order})  # only after the commit

    def answer(self, code, content):
        body = json.dumps(content).encode()
        self.send_response(code)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *args):
        pass


# PID 1 of a container has no default signal handlers, so it would ignore SIGTERM.
signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
with wait_for_database() as first, first.cursor() as table:
    table.execute("SELECT pg_advisory_xact_lock(1)")
    table.execute("CREATE TABLE IF NOT EXISTS orders (id serial PRIMARY KEY, item text NOT NULL)")

if socket.has_dualstack_ipv6():
    ThreadingHTTPServer.address_family = socket.AF_INET6  # also accepts IPv4
ThreadingHTTPServer(("", 8080), Shop).serve_forever()
