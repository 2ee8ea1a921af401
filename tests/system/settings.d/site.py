"""A company's servers on one TLS port: an OIDC issuer, and a registry that wants a password and has one image under every name.

site.py FOLDER ARCHIVE   FOLDER has tls.crt, tls.key and jwks.json. Prints each request's path.
"""
import base64
import http.server
import json
import ssl
import sys
import tarfile

folder, archive = sys.argv[1:]
with tarfile.open(archive) as tar:
    files = {m.name: tar.extractfile(m).read() for m in tar if m.isfile()}
manifest = json.loads(files["index.json"])["manifests"][0]
issuer = "https://site.example.test:8443"


class Site(http.server.BaseHTTPRequestHandler):
    def answer(self, code, body=b"", kind="application/json", **headers):
        self.send_response(code)
        for name, value in {"Content-Type": kind, "Content-Length": len(body), **headers}.items():
            self.send_header(name.replace("_", "-"), value)
        self.end_headers()
        if self.command == "GET":
            self.wfile.write(body)

    def do_GET(self):
        path = self.path.split("?")[0]
        if path == "/.well-known/openid-configuration":
            self.answer(200, json.dumps({"issuer": issuer, "jwks_uri": issuer + "/keys"}).encode())
        elif path == "/keys":
            self.answer(200, open(folder + "/jwks.json", "rb").read())
        elif self.headers["Authorization"] != "Basic " + base64.b64encode(b"node:secret").decode():
            self.answer(401, WWW_Authenticate='Basic realm="site"')
        elif "/manifests/" in path:
            digest = manifest["digest"]
            self.answer(200, files["blobs/" + digest.replace(":", "/")], manifest["mediaType"], Docker_Content_Digest=digest)
        else:
            self.answer(200, files["blobs/" + path.split("/")[-1].replace(":", "/")], "application/octet-stream")

    do_HEAD = do_GET

    def log_message(self, *_):
        print(self.path, flush=True)


tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain(folder + "/tls.crt", folder + "/tls.key")
server = http.server.ThreadingHTTPServer(("127.0.0.1", 8443), Site)
server.socket = tls.wrap_socket(server.socket, server_side=True)
server.serve_forever()
