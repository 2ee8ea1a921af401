"""Sends every shape of path, for every entry of discovery, to two API servers. See tests/upstream/paths."""
import collections
import concurrent.futures
import functools
import os
import sys

from server import Server

RBAC = "rbac.authorization.k8s.io"
ACCOUNTS = ["tenant", "viewer", "named", "patcher", "watcher", "node"]
METHODS = ["GET", "POST", "PUT", "PATCH", "APPLY", "DELETE"]


def prepare(server):
    """Creates objects named a, and the accounts' rights. The node and the pod have no address, so proxies connect to nothing."""
    def bind(account, role, namespace):
        kind, scope = ("RoleBinding", f"/namespaces/{namespace}") if namespace else ("ClusterRoleBinding", "")
        server.create(f"/apis/{RBAC}/v1{scope}/{kind.lower()}s", {
            "metadata": {"name": account}, "roleRef": {"apiGroup": RBAC, "kind": "ClusterRole", "name": role},
            "subjects": [{"apiGroup": RBAC, "kind": "User", "name": account}]})

    for name in ("a", "b"):
        server.create("/api/v1/namespaces", {"metadata": {"name": name}})
        for plural in ("configmaps", "secrets", "serviceaccounts"):
            server.create(f"/api/v1/namespaces/{name}/{plural}", {"metadata": {"name": "a"}})
        server.create(f"/api/v1/namespaces/{name}/pods", {"metadata": {"name": "a"}, "spec": {"containers": [{"name": "a", "image": "a"}]}})
    server.create("/api/v1/nodes", {"metadata": {"name": "a"}})
    for plural, kind, scope in (("things", "Thing", "Namespaced"), ("worlds", "World", "Cluster"), ("namespaces", "Space", "Cluster")):
        server.define(plural, kind, scope, {"type": "object", "x-kubernetes-preserve-unknown-fields": True})
    server.create("/apis/example.com/v1/worlds", {"apiVersion": "example.com/v1", "kind": "World", "metadata": {"name": "a"}})
    for account, rule, namespace in (
            ("tenant", {"verbs": ["*"]}, "a"), ("viewer", {"verbs": ["get", "list", "watch"]}, "a"),
            ("named", {"verbs": ["*"], "resourceNames": ["a"]}, ""), ("patcher", {"verbs": ["update", "patch"]}, ""),
            ("watcher", {"verbs": ["watch", "proxy"]}, "")):
        server.create(f"/apis/{RBAC}/v1/clusterroles", {"metadata": {"name": account}, "rules": [{"apiGroups": ["*"], "resources": ["*"], **rule}]})
        bind(account, account, namespace)
    server.wait_for("/api/v1/watch/nodes", "watcher")


def grant_node_events(upstream):
    """The one exemption: newer releases let nodes write events.k8s.io Events (bootstrappolicy.NodeRules), as Kapell does; 1.34 does not."""
    upstream.create(f"/apis/{RBAC}/v1/clusterroles", {"metadata": {"name": "node-events"}, "rules": [
        {"apiGroups": ["events.k8s.io"], "resources": ["events"], "verbs": ["create", "update", "patch"]}]})
    upstream.create(f"/apis/{RBAC}/v1/clusterrolebindings", {
        "metadata": {"name": "node-events"}, "roleRef": {"apiGroup": RBAC, "kind": "ClusterRole", "name": "node-events"},
        "subjects": [{"apiGroup": RBAC, "kind": "Group", "name": "system:nodes"}]})


def entries(server):
    versions = ["/api/v1"] + ["/apis/" + v["groupVersion"] for g in server.send("GET", "/apis")[1]["groups"] for v in g["versions"]]
    return {(prefix, r["name"]): r for prefix in versions for r in server.send("GET", prefix)[1].get("resources", [])}


def paths(prefix, entry):
    resource, _, sub = entry.partition("/")
    tails = [f"/a/{sub}", f"/a/{sub}/x", f"//{sub}", f"/a//{sub}", f"/a%2F{sub}"] if sub else [
        "", "/a", "/new", "/a/x", "/a%2Fx", "/..", "?watch=1", r"?fieldSelector=metadata.name!%3Dx%5C,metadata.name%3Da",
        "?fieldSelector=metadata.name%3Da", "?fieldSelector=metadata.name!%3Dx%5C,spec.nodeName%3Da"]
    for scope in ("", "/namespaces/a", "/namespaces/b"):
        for tail in tails:
            yield f"{prefix}{scope}/{resource}{tail}"
    item = f"/{resource}/a/{sub}".rstrip("/")
    for before in ("/watch", "/watch/namespaces/a", "/proxy/namespaces/a", "/namespaces/", "/namespaces/b/../a", "/namespaces%2Fa",
                   "/namespaces/a%252F..%252Fb"):
        yield prefix + before + item
        if not sub:
            yield f"{prefix}{before}/{resource}"
    yield f"/{prefix}/namespaces/a{item}"
    yield f"{prefix}/namespaces/a{item}/"


def outcome(server, method, path, prefix, entry):
    """Returns the code, and whether the request got past authorization and routing to a handler. Writes are dry runs."""
    version = "/".join(filter(None, (entry.get("group"), entry.get("version")))) or prefix.split("/", 2)[2]
    body = {"apiVersion": version, "kind": entry["kind"], "metadata": {"name": "new" if path.endswith("/new") else "a"}}
    media = {"PATCH": "application/merge-patch+json", "APPLY": "application/apply-patch+yaml"}.get(method, "application/json")
    if method != "GET":
        path += ("&" if "?" in path else "?") + "dryRun=All&fieldManager=test"
    code, answer = server.send(method.replace("APPLY", "PATCH"), path, None if method in ("GET", "DELETE") else body, media=media)
    lacks_object = code == 404 and bool(answer.get("details", {}).get("name"))
    return code, lacks_object or code not in (301, 401, 403, 404, 405)


def compare(urls, shared, account):
    """Returns the number of one account's requests, and those whose outcome differs."""
    servers, count, differences = [Server(url, account) for url in urls], 0, []
    for (prefix, name), entry in shared.items():
        for path in paths(prefix, name):
            for method in METHODS if "?" not in path else ("GET", "DELETE"):
                (code, served), (their_code, their_served) = (outcome(s, method, path, prefix, entry) for s in servers)
                count += 1
                is_more = (served and not their_served) or code < 300 <= their_code
                if is_more or code != their_code:
                    differences.append((f"{account} {method} {path}: {code}, upstream {their_code}", code, their_code, is_more))
    return count, differences


def main(ours_url, upstream_url, token, *only):
    ours, upstream = Server(ours_url, token), Server(upstream_url, token)
    prepare(ours)
    grant_node_events(upstream)
    prepare(upstream)
    theirs = entries(upstream)
    shared = {key: entry for key, entry in entries(ours).items() if key in theirs and (not only or key[1].split("/")[0] in only)}
    with concurrent.futures.ProcessPoolExecutor(len(ACCOUNTS)) as pool:
        results = list(pool.map(functools.partial(compare, (ours_url, upstream_url), shared), ACCOUNTS))
    count, more, other = sum(r[0] for r in results), [], collections.defaultdict(list)
    for line, code, their_code, is_more in (difference for r in results for difference in r[1]):
        (more if is_more else other[code, their_code]).append(line)
    for (code, their_code), lines in sorted(other.items()):
        print(f"# {len(lines)} times {code} for upstream's {their_code}, such as {lines[0]}")
        print("".join(f"#   {line}\n" for line in lines) if os.environ.get("VERBOSE") else "", end="")
    print("".join(f"not ok {line}\n" for line in more), end="")
    print(f"{'not ok' if more else 'ok'} {count} requests for {len(shared)} entries of discovery: {len(more)} give more than upstream, "
          f"{sum(map(len, other.values()))} have another code")
    return 1 if more else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
