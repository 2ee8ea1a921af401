"""A minimal client for the two API servers that are compared. It sends paths exactly as given."""
import http.client
import json
import ssl
import time
import urllib.parse


class Server:
    def __init__(self, url, token):
        self.token = token
        self.connection = http.client.HTTPSConnection(urllib.parse.urlsplit(url).netloc, context=ssl._create_unverified_context(), timeout=60)

    def send(self, method, path, body=None, token=None, media="application/json"):
        """Returns the code and the JSON body. A watch is closed after its headers, and has no body."""
        headers = {"Authorization": "Bearer " + (token or self.token), "Content-Type": media}
        self.connection.request(method, path, None if body is None else json.dumps(body), headers)
        response = self.connection.getresponse()
        if response.status == 200 and method != "HEAD" and ("/watch/" in path or "watch=" in path):
            self.connection.close()
            return 200, {}
        text = response.read()
        return response.status, json.loads(text) if text.startswith(b"{") else {}

    def create(self, path, body):
        code, answer = self.send("POST", path, body)
        assert code == 201, f"POST {path}: {code} {answer}"

    def wait_for(self, path, token=None):
        for _ in range(600):
            if self.send("GET", path, token=token)[0] == 200:
                return
            time.sleep(0.1)
        raise TimeoutError(path)

    def define(self, plural, kind, scope, schema):
        self.create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", {
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": plural + ".example.com"},
            "spec": {"group": "example.com", "scope": scope, "names": {"plural": plural, "kind": kind}, "versions": [
                {"name": "v1", "served": True, "storage": True, "subresources": {"status": {}}, "schema": {"openAPIV3Schema": schema}}]}})
        self.wait_for("/apis/example.com/v1/" + plural)
