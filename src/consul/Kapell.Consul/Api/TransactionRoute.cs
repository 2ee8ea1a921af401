using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Consul.Access;
using Kapell.Consul.Http;
using Kapell.Consul.Tables;
using Kapell.Consul.Text;

namespace Kapell.Consul.Api;

/// <summary>
/// The route <c>/v1/txn</c>. Operations run in order, see earlier ones and share one index. If one fails, none has an effect.
/// </summary>
internal static class TransactionRoute
{
    public const int OperationsMax = 128;
    private const int ResultBytesMax = 64 << 20;

    public static void AddTo(ServerApi api, int valueBytesMax) => api.Routes.Add("PUT txn", async (call, _, _) =>
    {
        Operation[] operations = Parse(call.Body, api.Datacenter, valueBytesMax);
        if (operations.Any(static o => o.Writes))
        {
            return await api.WriteAsync(draft => Run(operations, draft, api.Tokens.Resolve(draft.State, call.Token)));
        }

        if (!await api.IsReadableAsync(call) || api.ViewFor(call) is not { } view)
        {
            return Reply.Misdirected;
        }

        return Run(operations, new Draft(view.Store, default), view.Rights);
    });

    private static Operation[] Parse(byte[] body, string datacenter, int valueBytesMax)
    {
        try
        {
            (JsonElement all, StrongBox<long> shown) = (Fields.Parse(body), new());
            int count = all.ValueKind == JsonValueKind.Array ? all.GetArrayLength()
                : throw new FormatException("expected a list of operations");
            if (count > OperationsMax)
            {
                throw new ConsulException($"Transaction contains too many operations ({count} > {OperationsMax})", 413);
            }

            List<Operation?> operations = [];
            foreach (JsonElement item in all.EnumerateArray())
            {
                Fields fields = new([item], isConfiguration: false);
                fields.RefuseIf(fields.Has("Session"), "a transaction has no operations on sessions; use session/destroy");
                operations.Add(
                    fields.Has("KV") ? OfKey(fields.Block("KV"), valueBytesMax, shown) : CatalogOperations.Of(fields, datacenter));
                fields.RefuseScopes();
            }

            return [.. operations.OfType<Operation>()];
        }
        catch (FormatException e)
        {
            throw ConsulException.BadRequest("Failed to parse body: " + e.Message);
        }
    }

    private static Reply Run(Operation[] operations, Draft draft, Rights rights)
    {
        List<JsonNode?> results = [], errors = [];
        void ForEach(Action<Operation> step)
        {
            foreach ((int position, Operation operation) in operations.Index())
            {
                try
                {
                    step(operation);
                }
                catch (ConsulException e)
                {
                    errors.Add(new JsonObject { ["OpIndex"] = position, ["What"] = e.Message });
                }
            }
        }

        ForEach(operation => operation.Admit(draft, rights));
        if (errors.Count == 0)
        {
            ForEach(operation => results.AddRange(operation.Run(draft, rights).Select(r => Json.Object([(operation.Kind, r)]))));
        }

        if (errors.Count > 0)
        {
            draft.Undo();
        }

        JsonObject json = new()
        {
            ["Results"] = errors.Count > 0 ? null : Json.Array(results),
            ["Errors"] = errors.Count > 0 ? Json.Array(errors) : null
        };
        bool writes = operations.Any(static o => o.Writes);
        if (!writes)
        {
            (json["Index"], json["LastContact"], json["KnownLeader"], json["ConsistencyLevel"]) = (0, 0, true, "");
        }

        return Reply.Of(json, errors.Count > 0 ? 409 : 200) with { Headers = writes ? [] : ServerApi.WithLeader };
    }

    /// <param name="shown">The bytes in the transaction's results so far.</param>
    private static Operation OfKey(Fields fields, int valueBytesMax, StrongBox<long> shown)
    {
        (string verb, string key, ulong index) = (fields.Text("Verb"), fields.Text("Key"), fields.Unsigned("Index"));
        KeyValue content = new(fields.Unsigned("Flags"), 0, fields.Text("Session"), GoBase64.Decode(fields.Text("Value")));
        if (content.Value.Length > valueBytesMax)
        {
            throw new ConsulException($"Value for key {GoQuote.Of(key)} is too large ({content.Value.Length} > {valueBytesMax} bytes)",
                413);
        }

        bool writes = verb is "set" or "cas" or "lock" or "unlock" or "delete" or "delete-cas" or "delete-tree";
        return new Operation("KV", writes, (draft, rights) => RunOnKey(draft, verb, key, content, index)
            .Where(row => rights.CanRead(Resource.Key, KeyValue.NameOf(row)))
            .Select(row => Json.Bytes(json => KeyValue.Write(json, row, verb is "get" or "get-tree")))
            .Select(json => (shown.Value += json.Length) <= ResultBytesMax ? JsonNode.Parse(json)
                : throw new ConsulException($"the results are larger than {ResultBytesMax} bytes; read them with ?recurse")))
        {
            Admit = (draft, rights) =>
            {
                ConsulException.ThrowIf(key.Length == 0 && verb is not ("delete-tree" or "get-tree"), "Must provide key");
                ConsulException.DenyUnless(verb switch
                {
                    "get-tree" => true,
                    "delete-tree" => rights.CanWriteTree(key),
                    _ when writes => rights.CanWrite(Resource.Key, key),
                    _ => rights.CanRead(Resource.Key, key),
                });
                if (verb == "lock" && draft.IsDelayed(key))
                {
                    throw new ConsulException($"failed to lock key {GoQuote.Of(key)} due to lock delay");
                }
            },
        };
    }

    private static IEnumerable<Row> RunOnKey(Draft draft, string verb, string key, KeyValue content, ulong index)
    {
        Row? old = draft.State.Key(key);
        string name = GoQuote.Of(key);
        if (verb == "delete-tree")
        {
            draft.DeleteTree(key);
        }

        string? fault = verb switch
        {
            "set" or "cas" => draft.SetKeyIf(key, content, verb == "cas" ? index : old?.ModifyIndex ?? 0) ? null
                : $"failed to set key {name}, index is stale",
            "delete" or "delete-cas" => draft.DeleteKeyIf(key, verb == "delete-cas" ? index : old?.ModifyIndex ?? 0) ? null
                : $"failed to delete key {name}, index is stale",
            "lock" => draft.Acquire(key, content) ? null : $"failed to lock key {name}, lock is already held",
            "unlock" => draft.Release(key, content) ? null : $"failed to unlock key {name}, lock isn't held, or is held by another session",
            "get" => old is null ? $"key {name} doesn't exist" : null,
            "check-not-exists" => old is null ? null : $"key {name} exists",
            "check-index" when old is null => $"failed to check index, key {name} doesn't exist",
            "check-index" when old.ModifyIndex != index =>
                $"failed index check for key {name}, current modify index {old.ModifyIndex} != {index}",
            "check-session" when old is null => $"failed to check session, key {name} doesn't exist",
            "check-session" when KeyTable.HolderOf(old) != content.Session =>
                $"failed session check for key {name}, current session {GoQuote.Of(KeyTable.HolderOf(old))} != "
                    + GoQuote.Of(content.Session),
            "check-index" or "check-session" or "get-tree" or "delete-tree" => null,
            _ => $"unknown KV verb {GoQuote.Of(verb)}",
        };
        if (fault is not null)
        {
            throw new ConsulException(fault);
        }

        if (verb == "get-tree")
        {
            return draft.State.Tree(key);
        }

        return draft.State.Key(key) is { } row ? [row] : [];
    }
}
