"""An operator for boards, with the official Python client. See ../README.md."""
import base64, html, json, ssl, subprocess, tempfile, threading, time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from kubernetes import client, config

GROUP, PLURAL, FINALIZER, NAME = "example.com", "boards", "example.com/page", "board-operator"


class Hooks(BaseHTTPRequestHandler):
    """The validating admission webhook and the conversion webhook."""

    protocol_version = "HTTP/1.1"

    def do_POST(self):
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        request = review["request"]
        answer = {"uid": request["uid"]}
        if self.path.startswith("/convert"):
            version = request["desiredAPIVersion"]
            answer |= {"convertedObjects": [converted(o, version) for o in request["objects"]], "result": {"status": "Success"}}
        else:
            good = bool(request["object"]["spec"].get("message"))
            answer |= {"allowed": good, "status": {} if good else {"message": "a board needs a message"}}
        body = json.dumps({"apiVersion": review["apiVersion"], "kind": review["kind"], "response": answer}).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def converted(board, version):
    """v1 has spec.text, v2 spec.message."""
    old, new = ("text", "message") if version.endswith("/v2") else ("message", "text")
    if old in board["spec"]:
        board["spec"][new] = board["spec"].pop(old)
    return board | {"apiVersion": version}


def serve():
    """Starts the HTTPS webhook server, and returns the certificate that the API server must trust."""
    folder = tempfile.mkdtemp()
    host = f"{NAME}.operators.svc"
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "365", "-subj", f"/CN={host}",
                    "-addext", f"subjectAltName=DNS:{host}", "-keyout", f"{folder}/key", "-out", f"{folder}/crt"], check=True, capture_output=True)
    server = ThreadingHTTPServer(("", 8443), Hooks)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(f"{folder}/crt", f"{folder}/key")
    server.socket = context.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    with open(f"{folder}/crt", "rb") as file:
        return base64.b64encode(file.read()).decode()


def register(bundle):
    client.ApiextensionsV1Api().patch_custom_resource_definition(
        f"{PLURAL}.{GROUP}", {"spec": {"conversion": {"webhook": {"clientConfig": {"caBundle": bundle}}}}})
    hooks = client.AdmissionregistrationV1Api()
    if hooks.list_validating_webhook_configuration(field_selector=f"metadata.name={NAME}").items:
        hooks.delete_validating_webhook_configuration(NAME)
    hooks.create_validating_webhook_configuration({
        "metadata": {"name": NAME},
        "webhooks": [{
            "name": "boards.example.com", "admissionReviewVersions": ["v1"], "sideEffects": "None",
            "clientConfig": {"caBundle": bundle, "service": {"namespace": "operators", "name": NAME, "path": "/validate"}},
            "rules": [{"apiGroups": [GROUP], "apiVersions": ["v2"], "operations": ["CREATE", "UPDATE"], "resources": [PLURAL]}],
        }],
    })


def reconcile(board):
    core, custom, meta = client.CoreV1Api(), client.CustomObjectsApi(), board["metadata"]
    space, name, message, finalizers = meta["namespace"], meta["name"], board["spec"]["message"], meta.get("finalizers", [])
    page = f"{name}-board"
    if "deletionTimestamp" in meta:
        if FINALIZER in finalizers:
            core.delete_namespaced_config_map(page, space)
            rest = [f for f in finalizers if f != FINALIZER]
            custom.patch_namespaced_custom_object(GROUP, "v2", space, PLURAL, name, {"metadata": {"finalizers": rest}})
        return
    if board.get("status", {}).get("message") == message:
        return
    if FINALIZER not in finalizers:
        custom.patch_namespaced_custom_object(GROUP, "v2", space, PLURAL, name, {"metadata": {"finalizers": finalizers + [FINALIZER]}})
    data = {"metadata": {"name": page}, "data": {"index.html": f"<h1>{html.escape(message)}</h1>"}}
    if core.list_namespaced_config_map(space, field_selector=f"metadata.name={page}").items:
        core.replace_namespaced_config_map(page, space, data)
    else:
        core.create_namespaced_config_map(space, data)
    custom.patch_namespaced_custom_object_status(GROUP, "v2", space, PLURAL, name, {"status": {"phase": "Ready", "message": message}})


config.load_incluster_config()
register(serve())
print("watching boards", flush=True)
while True:
    try:
        # Reconcile all objects once a second. Polling is level-triggered, so no change can be missed.
        for item in client.CustomObjectsApi().list_cluster_custom_object(GROUP, "v2", PLURAL)["items"]:
            reconcile(item)
    except client.ApiException as e:
        print(e.body or e, flush=True)
    time.sleep(1)
