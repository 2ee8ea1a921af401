using System.Text.Json.Nodes;
using Kapell.Consul.Access;
using Kapell.Consul.Tables;
using Kapell.Consul.Text;

namespace Kapell.Consul.Api;

/// <summary>The routes of ACL policies, and of the roles that bundle them.</summary>
internal static class PolicyRoutes
{
    public static void AddTo(ServerApi api)
    {
        api.AddAclRead("policies", static (_, _, view) =>
            Json.Array(view.Store.Range(Keys.Policies).Select(static row => row.ToJson().Without("Rules"))));
        api.AddAclRead("policy/", static (_, id, view) => ShowPolicy(view.Store[Keys.Policies + id]));
        api.AddAclRead("policy/name/", static (_, name, view) => ShowPolicy(view.Store.Named<Policy>(Keys.Policies, name)));
        api.AddAclWrites(
            "policy", static (call, id) => call.Read(fields => PutPolicy(fields, id, call.Has("ignore-unknown"))), DeletePolicy);

        api.AddAclRead("roles", static (call, _, view) => Json.Array(view.Store.Range(Keys.Roles)
            .Where(row => call["policy"] is not { Length: > 0 } policy || row.As<Role>().Policies.Contains(policy))
            .Select(row => ShowRole(view.Store, row))));
        api.AddAclRead("role/", static (_, id, view) => ShowRole(view.Store, view.Store[Keys.Roles + id]));
        api.AddAclRead("role/name/", static (_, name, view) => ShowRole(view.Store, view.Store.Named<Role>(Keys.Roles, name)));
        api.AddAclWrites(
            "role", static (call, id) => call.Read(fields => PutRole(fields, id)), static (draft, id) => draft.Delete(Keys.Roles + id));
    }

    private static JsonObject ShowPolicy(Row? policy) => policy?.ToJson() ?? throw ConsulException.UnknownToken();

    private static JsonObject? ShowRole(State state, Row? role) => role is null ? null : AclObjects.WithLinks(state, role);

    private static Func<Draft, JsonNode> PutPolicy(Fields fields, string id, bool ignoresUnknown)
    {
        fields.SkipBookkeeping();
        fields.Skip("ID");
        Policy policy = new(id.Length > 0 ? id : Uuid.New(), fields.Text("Name"), fields.Text("Description"), fields.Text("Rules"),
            fields.Texts("Datacenters").NullIfEmpty());
        return draft =>
        {
            Policy? old = draft.State.Get<Policy>(Keys.Policies + id);
            ConsulException.ThrowIf(id.Length > 0 && old is null, $"Cannot find policy {id}");
            ConsulException.ThrowIf(id == AclTable.ManagementPolicy && (policy.Rules != old!.Rules || policy.Datacenters is not null),
                "Changing the Rules for the builtin global-management policy is not permitted");
            Row stored = Store(draft, Keys.Policies, policy);
            Rights.Validate(policy.Rules, ignoresUnknown);
            return stored.ToJson();
        };
    }

    private static Func<Draft, JsonNode> PutRole(Fields fields, string id)
    {
        fields.SkipBookkeeping();
        fields.Skip("ID");
        (string, string)[] links = AclObjects.LinksOf(fields, "Policies");
        Role role = new(id.Length > 0 ? id : Uuid.New(), fields.Text("Name"), fields.Text("Description"), [],
            AclObjects.ServiceIdentitiesOf(fields), AclObjects.NodeIdentitiesOf(fields));
        return draft =>
        {
            ConsulException.ThrowIf(id.Length > 0 && draft.State[Keys.Roles + id] is null, $"cannot find role {id}");
            Row stored = Store(draft, Keys.Roles, role with { Policies = draft.State.Resolve<Policy>(Keys.Policies, links) });
            return AclObjects.WithLinks(draft.State, stored);
        };
    }

    private static Row Store<T>(Draft draft, string table, T item)
        where T : class, ILinkable
    {
        string kind = typeof(T).Name;
        AclObjects.CheckName(kind, item.Name);
        ConsulException.ThrowIf(draft.State.Named<T>(table, item.Name) is { } other && other.As<T>().ID != item.ID,
            $"Invalid {kind}: A {kind} with Name \"{item.Name}\" already exists");
        draft.PutRecord(table + item.ID, item);
        return draft.State[table + item.ID]!;
    }

    private static void DeletePolicy(Draft draft, string id)
    {
        ConsulException.ThrowIf(id == AclTable.ManagementPolicy, "Delete operation not permitted on the builtin global-management policy");
        draft.Delete(Keys.Policies + id);
    }
}
