using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Machinery;

namespace Kapell.Cluster.Objects;

/// <summary>
/// Finds the objects that a start creates, a user has deleted, and something still needs. A running cluster does not create them again,
/// because the user may be replacing them.
/// </summary>
/// <param name="list">Lists the objects at a path; null if that fails.</param>
internal sealed class MissingObjects(Func<string, Task<JsonObject[]?>> list)
{
    private const string Networking = "/apis/networking.k8s.io/v1/", Rbac = "/apis/rbac.authorization.k8s.io/v1/";
    private readonly List<ProblemException> _unread = [];

    /// <param name="runs">True for the name of a part that is switched on.</param>
    /// <param name="serviceCidr">Null if the running server is too old to tell it.</param>
    /// <param name="next">The command that starts the server again.</param>
    public async Task<List<ProblemException>> FindAsync(Func<string, bool> runs, string? serviceCidr, string next)
    {
        List<string> faults = [];
        if (runs("dns") && serviceCidr is not null && await LacksAsync("/api/v1/namespaces/kube-system/services", "kube-dns")
            && await ListAsync("/api/v1/services") is { } services
            && !services.Any(service => service["spec"].Text("clusterIP") == ClusterDns.Address(serviceCidr)))
        {
            faults.Add("the Service kube-system/kube-dns was deleted, so pods can look up no name");
        }

        if (runs("ingress") && await LacksAsync(Networking + "ingressclasses", "kapell")
            && (await ListAsync(Networking + "ingresses"))?.FirstOrDefault(IsOfOwnClass) is { } site)
        {
            faults.Add($"the IngressClass kapell was deleted, so the Ingress {KubeObject.From(site).Key} is not served");
        }

        if (runs("local-path") && await LacksAsync("/apis/storage.k8s.io/v1/storageclasses", "local-path")
            && (await ListAsync("/api/v1/persistentvolumeclaims"))?.FirstOrDefault(WaitsForLocalPath) is { } claim)
        {
            faults.Add($"the StorageClass local-path was deleted, so the claim {KubeObject.From(claim).Key} gets no volume");
        }

        (string Part, Grant Grant)[] parts = [("dns", Grant.Dns), ("ingress", Grant.Ingress), ("loadbalancer", Grant.LoadBalancer)];
        foreach ((string part, Grant grant) in parts.Where(entry => runs(entry.Part)))
        {
            if (await LacksAsync(Rbac + "clusterroles", grant.Role) || await LacksAsync(Rbac + "clusterrolebindings", grant.Role))
            {
                faults.Add($"the ClusterRole {grant.Role} or its binding was deleted, so the {part} no longer sees changes");
            }
        }

        List<ProblemException> found = [.. faults.Select(fault => new ProblemException(fault, next))];
        string workers = Grant.Workers([]).Role;
        bool lacksRole = await LacksAsync(Rbac + "clusterroles", workers);
        if (lacksRole != await LacksAsync(Rbac + "clusterrolebindings", workers))
        {
            string kind = lacksRole ? "ClusterRole" : "ClusterRoleBinding";
            found.Add(new($"the {kind} {workers} was deleted, so workers cannot run their network and volumes",
                lacksRole ? "an invitation creates it again: kapell invite" : next));
        }

        return [.. found, .. _unread];
    }

    private static bool IsOfOwnClass(JsonObject ingress) => ingress["spec"].Text("ingressClassName") == "kapell";

    private static bool WaitsForLocalPath(JsonObject claim) =>
        claim["spec"].Text("storageClassName") == "local-path" && claim["spec"].Text("volumeName").Length == 0;

    private async Task<bool> LacksAsync(string path, string name) =>
        await ListAsync($"{path}?fieldSelector=metadata.name%3D{name}") is [];

    private async Task<JsonObject[]?> ListAsync(string path)
    {
        JsonObject[]? objects = await list(path);
        if (objects is null)
        {
            _unread.Add(new($"not checked: {path} cannot be listed", $"kubectl get --raw {ShellText.Quote(path)} says why"));
        }

        return objects;
    }
}
