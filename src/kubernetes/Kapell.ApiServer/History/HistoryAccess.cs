using System.Globalization;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Storage;
using Kapell.Machinery;

namespace Kapell.ApiServer.History;

/// <summary>The creation of the namespace that has a name now.</summary>
internal sealed record NamespaceCreation(long Revision, DateTimeOffset Time);

/// <summary>The objects of one resource in one namespace; an empty namespace means all of them.</summary>
internal readonly record struct HistoryCollection(string Group, string Resource, string Namespace);

/// <summary>
/// Decides which records of the history a user may read, before the history searches. A user needs <c>list</c> without a restriction to
/// names or selectors. A permission in one namespace reaches back only to that namespace's creation, because the name may have belonged to
/// another tenant.
/// </summary>
/// <param name="creationOf">Returns null for a namespace that does not exist.</param>
/// <param name="isEncrypted">Tells by group and plural whether the store encrypts a resource.</param>
internal sealed class HistoryAccess(IAuthorizer authorizer, Func<string, CancellationToken, Task<NamespaceCreation?>> creationOf,
    Func<string, string, bool> isEncrypted)
{
    /// <summary>True if the history serves the objects of a resource without their values.</summary>
    public bool Hides(string group, string resource) => (group.Length == 0 && resource == "secrets") || isEncrypted(group, resource);

    public async ValueTask<bool> MayListAsync(UserInfo user, HistoryCollection collection, CancellationToken cancellation) =>
        (await authorizer.AuthorizeAsync(new AuthorizationAttributes
        {
            User = user, Verb = "list", Group = collection.Group, Version = "*", Resource = collection.Resource,
            Namespace = collection.Namespace,
        }, cancellation)).Allowed;

    /// <summary>Returns the body of a history query: those of the collections that the user may read.</summary>
    public async Task<JsonObject> DecideAsync(UserInfo user, IEnumerable<HistoryCollection> collections, CancellationToken cancellation)
    {
        List<JsonNode> grants = [];
        Dictionary<string, NamespaceCreation?> creations = new(StringComparer.Ordinal);
        foreach (IGrouping<HistoryCollection, HistoryCollection> resource in collections.GroupBy(static c => c with { Namespace = "" }))
        {
            bool isEverywhere = await MayListAsync(user, resource.Key, cancellation);
            foreach (HistoryCollection collection in resource)
            {
                // Each namespace is asked for too, because a webhook can deny one to a user who may list across all.
                if (collection.Namespace.Length == 0 ? !isEverywhere : !await MayListAsync(user, collection, cancellation))
                {
                    continue;
                }

                NamespaceCreation? creation = isEverywhere ? new NamespaceCreation(0, DateTimeOffset.UnixEpoch)
                    : creations.TryGetValue(collection.Namespace, out NamespaceCreation? known) ? known
                    : creations[collection.Namespace] = await creationOf(collection.Namespace, cancellation);
                grants.AddRange(creation is null ? [] : [Grant(collection, creation)]);
            }
        }

        return new JsonObject
        {
            ["user"] = user.Name, ["grants"] = new JsonArray([.. grants]),
            ["seesBindings"] = await MayListAsync(user, new("rbac.authorization.k8s.io", "clusterrolebindings", ""), cancellation),
        };
    }

    /// <summary>Reads a namespace's creation from the store, never from a cache, which may still hold its predecessor.</summary>
    public static async Task<NamespaceCreation?> ReadCreationAsync(EtcdStorage storage, ResourceDefinition namespaces,
        string name, CancellationToken cancellation) =>
        await storage.GetWithCreationAsync(namespaces, name, cancellation) is ({ } found, long revision)
            && DateTimeOffset.TryParse(found.ToKubeObject().Metadata.Text("creationTimestamp"), CultureInfo.InvariantCulture,
                out DateTimeOffset time)
            ? new NamespaceCreation(revision, time) : null;

    private JsonObject Grant(HistoryCollection collection, NamespaceCreation creation) => new()
    {
        ["group"] = collection.Group, ["resource"] = collection.Resource, ["namespace"] = collection.Namespace,
        ["revision"] = creation.Revision, ["since"] = creation.Time.ToUnixTimeMilliseconds(),
        ["isEncrypted"] = isEncrypted(collection.Group, collection.Resource),
    };
}
