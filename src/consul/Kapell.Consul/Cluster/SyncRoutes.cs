using Kapell.Consul.Access;
using Kapell.Consul.Api;
using Kapell.Consul.Tables;

namespace Kapell.Consul.Cluster;

/// <summary>A server's routes by which agents write their registrations, and learn the rights of tokens.</summary>
internal static class SyncRoutes
{
    public static void AddTo(ServerApi api)
    {
        api.AddLookup("GET kapell/rights",
            static (_, _, view) => Messages.ToReply(new TokenRules(view.Rights.Policies, view.Rights.AllowsByDefault)));
        api.Routes.Add("PUT kapell/sync", (call, _, _) =>
        {
            Sync sync = Messages.Read<Sync>(call.Body);
            return api.WriteAsync(draft => Messages.ToReply(Apply(sync, draft, api.Tokens)));
        });
    }

    /// <returns>A message for each part that was refused. The other parts are applied.</returns>
    private static string[] Apply(Sync sync, Draft draft, TokenResolver tokens)
    {
        (string node, State before) = (sync.Node.Name, draft.State);
        if (before.Get<Member>(Keys.Member(node))?.ID != sync.Node.ID || before[Keys.Node(node)] is null)
        {
            throw new ConsulException("the agent's node is not in the catalog yet");
        }

        List<string> faults = [];
        void Try(string what, string token, Action<Rights> write)
        {
            try
            {
                write(tokens.Resolve(before, token));
            }
            catch (ConsulException e)
            {
                faults.Add($"{what}: {e.Message}");
            }
        }

        Node known = before.Get<Node>(Keys.Node(node))!;
        if (!(known.Meta ?? []).SequenceEqual(sync.Node.Meta ?? [])
            || !(known.TaggedAddresses ?? []).SequenceEqual(sync.Node.TaggedAddresses ?? []))
        {
            Try("the node's metadata", sync.Token,
                rights => draft.SetNode(rights.CanWrite(Resource.Node, node) ? sync.Node : throw ConsulException.Denied()));
        }

        // A removal needs the right to the node, or to the service. Either the agent's token or the one of the removal may have it.
        void Remove(string what, string id, Action<Rights> remove) => Try($"removing {what} {id}", sync.Token, rights =>
        {
            if (rights.CanWrite(Resource.Node, node))
            {
                remove(Rights.All);
                return;
            }

            Removal? named = Array.Find(sync.Removals, r => r.ID == id && r.IsService == (what == "service"));
            remove(named is null ? rights : tokens.Resolve(before, named.Token));
        });
        IEnumerable<string> Removed(bool isService) => sync.Removals.Where(r => r.IsService == isService).Select(static r => r.ID);
        foreach (string id in (sync.IsWhole ? before.Listed(Keys.Service(node)).Except(sync.Services.Select(static s => s.Service.ID))
            : Removed(true))
            .Except([MemberTable.ServerService]))
        {
            Remove("service", id, rights =>
            {
                rights.DemandService(draft.State, node, id, null);
                draft.DeleteService(node, id);
            });
        }

        foreach (string id in (sync.IsWhole ? draft.State.Listed(Keys.Check(node)).Except(sync.Checks.Select(static c => c.Check.CheckID))
            : Removed(false))
            .Except([Check.Alive]))
        {
            Remove("check", id, rights =>
            {
                rights.DemandCheck(draft.State, node, id, null);
                draft.DeleteCheck(node, id);
            });
        }

        foreach ((Service service, string token) in sync.Services)
        {
            Try($"service {service.ID}", token, rights =>
            {
                rights.DemandService(draft.State, node, service.ID, service);
                draft.SetService(node, service.EnableTagOverride && draft.State.Get<Service>(Keys.Service(node, service.ID)) is { } old
                    ? service with { Tags = old.Tags } : service);
            });
        }

        foreach ((Check check, string token) in sync.Checks)
        {
            Try($"check {check.CheckID}", token, rights =>
            {
                rights.DemandCheck(draft.State, node, check.CheckID, check);
                draft.SetCheck(check with { Node = node });
            });
        }

        return [.. faults];
    }
}
