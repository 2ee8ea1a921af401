using Kapell.Consul.Access;
using Kapell.Consul.Http;
using Kapell.Consul.Tables;

namespace Kapell.Consul.Api;

/// <summary>The route <c>/v1/snapshot</c>. A snapshot holds all secrets, so both directions need the right to manage ACLs.</summary>
internal static class SnapshotRoutes
{
    /// <param name="prepare">The write that a leader begins with. The restored state needs it too.</param>
    public static void AddTo(ServerApi api, Action<Draft> prepare)
    {
        api.AddLookup("GET snapshot", static (_, _, view) =>
        {
            view.Rights.DemandWrite(Resource.Acl);
            return new Reply(200, "application/x-gzip", Snapshot.Write(view.Store))
            {
                Index = view.Store.Index,
                Headers = ServerApi.WithLeader
            };
        });
        api.Routes.Add("PUT snapshot", async (call, _, _) =>
        {
            if (api.Replica?.Term is not { } term || !await api.IsReadableAsync(call) || api.ViewFor(call) is not { } view)
            {
                return Reply.Misdirected;
            }

            view.Rights.DemandWrite(Resource.Acl);
            State saved = Snapshot.Read(call.Body);
            if (api.Tokens.IsEnabled && saved[Keys.Bootstrap] is null)
            {
                throw new ConsulException(
                    "the snapshot has no ACLs, so after its restore anybody could bootstrap them: use consul kv import");
            }

            return await term.ReplaceAsync(current => Snapshot.Restored(current, saved)) ? await api.WriteAsync(draft =>
            {
                prepare(draft);
                return Reply.Empty;
            }) with
            { Status = 200 } : Reply.Misdirected;
        });
    }
}
