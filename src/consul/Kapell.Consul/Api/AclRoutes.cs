using System.Text.Json.Nodes;
using Kapell.Consul.Http;
using Kapell.Consul.Tables;
using Kapell.Consul.Text;

namespace Kapell.Consul.Api;

/// <summary>The routes below <c>/v1/acl</c>, and the creation of the first token.</summary>
internal static class AclRoutes
{
    public static void AddTo(ServerApi api, TimeProvider time)
    {
        if (!api.Tokens.IsEnabled)
        {
            foreach (string method in (string[])["GET", "PUT", "POST", "DELETE"])
            {
                api.Routes.Add(method + " acl/", static (_, _) => Reply.OfText(401, "ACL support disabled"));
            }

            return;
        }

        api.Routes.Add("PUT acl/bootstrap", (_, _, _) => api.WriteAsync(draft => Bootstrap(draft, api.BootstrapResetIndex)));
        api.AddLookup("GET acl/replication", static (_, _, _) => ReplicationStatus());
        TokenRoutes.AddTo(api, time);
        PolicyRoutes.AddTo(api);
    }

    // Each data centre is its own primary, and a primary does not replicate.
    private static Reply ReplicationStatus() => Reply.Of(new JsonObject
    {
        ["Enabled"] = false,
        ["Running"] = false,
        ["SourceDatacenter"] = "",
        ["ReplicationType"] = "",
        ["ReplicatedIndex"] = 0,
        ["ReplicatedRoleIndex"] = 0,
        ["ReplicatedTokenIndex"] = 0,
        ["LastSuccess"] = DateTimeOffset.MinValue.UtcDateTime,
        ["LastError"] = DateTimeOffset.MinValue.UtcDateTime,
    });

    private static Reply Bootstrap(Draft draft, Func<ulong?> resetIndex)
    {
        if (draft.State[Keys.Bootstrap] is { } done && done.ModifyIndex != resetIndex())
        {
            throw new ConsulException($"Permission denied: ACL bootstrap no longer allowed (reset index: {done.ModifyIndex})", 403);
        }

        Token token = draft.Bootstrap(Uuid.New(), "Bootstrap Token (Global Management)");
        JsonObject json = TokenRoutes.Show(draft.State, draft.State[Keys.Tokens + token.AccessorID]);
        json["ID"] = token.SecretID;
        return Reply.Of(json);
    }
}
