"""Applies and patches random values of a custom resource on two API servers. See tests/upstream/apply."""
import json
import random
import sys

from server import Server

FREE = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
TEXT = {"type": "string"}
KEYED = {"type": "array", "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["name"],
         "items": {**FREE, "required": ["name"], "properties": {"name": TEXT}}}
FIELDS = {
    "any": {"x-kubernetes-preserve-unknown-fields": True}, "free": FREE, "mixed": {**FREE, "properties": {"a": TEXT}},
    "whole": {**FREE, "x-kubernetes-map-type": "atomic"}, "keyed": KEYED, "lists": {"type": "object", "additionalProperties": KEYED},
    "plain": {"type": "object", "properties": {"a": TEXT, "b": {**TEXT, "nullable": True}}},
    "inner": {**FREE, "x-kubernetes-embedded-resource": True},
}


def value(chance, depth):
    kind = chance.random()
    return fields(chance, depth - 1) if depth > 0 and kind < 0.5 else chance.choice([1, 2, "x", [1], [2], None])


def fields(chance, depth):
    return {key: value(chance, depth) for key in chance.sample("abc", chance.randint(1, 2))}


def spec(chance, name):
    def keyed():
        return [{"name": key, **fields(chance, 0)} for key in sorted(chance.sample("xyz", chance.randint(1, 2)))]

    return {name: {
        "any": lambda: value(chance, 3) or 1, "free": lambda: fields(chance, 2), "whole": lambda: fields(chance, 1), "keyed": keyed,
        "mixed": lambda: {**fields(chance, 1), "a": chance.choice("xy")}, "lists": lambda: {chance.choice("ab"): keyed()},
        "plain": lambda: chance.choice([{"a": "x"}, {"a": "y", "b": "x"}, {"b": None}, {"b": "y"}]),
        "inner": lambda: {"apiVersion": "v1", "kind": "A", "metadata": {"finalizers": [chance.choice(["a.io/x", "a.io/y"])]}, **fields(chance, 1)},
    }[name]()}


def owned(fields_v1):
    """FieldsV1 has two spellings of a leaf. Kapell writes {".": {}} for an empty free-form object; upstream always writes {}."""
    return {} if fields_v1 == {".": {}} else {key: owned(inner) for key, inner in fields_v1.items()}


def view(code, answer):
    if code >= 300:
        return code
    return answer.get("spec"), {f"{m['manager']} {m['operation']}": owned(m["fieldsV1"]) for m in answer["metadata"].get("managedFields", [])}


def main(ours_url, upstream_url, token, seeds):
    servers = Server(ours_url, token), Server(upstream_url, token)
    for server in servers:
        server.define("things", "Thing", "Cluster", {"type": "object", "properties": {"spec": {"type": "object", "properties": FIELDS}}})
    steps = failures = 0
    for seed in range(int(seeds)):
        chance, story = random.Random(seed), []
        name = chance.choice(list(FIELDS))
        for step in range(8):
            body = {"apiVersion": "example.com/v1", "kind": "Thing", "metadata": {"name": f"t{seed}"}, "spec": spec(chance, name)}
            is_apply = step == 0 or chance.random() < 0.8
            if not is_apply:  # upstream's merge patch drops nulls inside lists, which RFC 7386 keeps
                body = json.loads(json.dumps(body).replace("null", '"x"')) if name in ("keyed", "lists") else body
            query = f"fieldManager={chance.choice('pq')}" + ("&force=true" if is_apply and chance.random() < 0.5 else "")
            media = "application/apply-patch+yaml" if is_apply else "application/merge-patch+json"
            ours, theirs = (view(*s.send("PATCH", f"/apis/example.com/v1/things/t{seed}?{query}", body, media=media)) for s in servers)
            story.append(f"{'apply' if is_apply else 'patch'} {query} {json.dumps(body['spec'])}")
            steps += 1
            if ours != theirs:
                failures += 1
                print(f"not ok seed {seed}", *story, f"ours     {json.dumps(ours, sort_keys=True)}",
                      f"upstream {json.dumps(theirs, sort_keys=True)}", sep="\n  ")
                break
    print(f"{'not ok' if failures else 'ok'} {steps} steps of {seeds} seeds: {failures} seeds differ")
    return 1 if failures else 0


sys.exit(main(*sys.argv[1:]))
