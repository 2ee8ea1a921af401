using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Etcd.Server.Services;
using StatusResponse = Kapell.Etcd.Protocol.StatusResponse;

namespace Kapell.Cluster.Servers;

/// <summary>Explains damage that the store has not repaired by itself.</summary>
internal static class StoreDamage
{
    private const string RestoreAll = "kapell down, on each server; then kapell restore --at now, on one";

    /// <summary>Lists some of the keys whose current values no member has.</summary>
    public static IEnumerable<string> LostKeys(StatusResponse status) => Find(status, MaintenanceService.LostKeyPrefix);

    /// <param name="server">The name of the server whose member has answered.</param>
    /// <returns>Null unless the store is damaged, or refuses writes because its members differ.</returns>
    public static UpException? Explain(StatusResponse status, string server, ClusterLayout layout, int securePort)
    {
        if (status.Errors.Any(static e => e.Contains("alarm:CORRUPT", StringComparison.Ordinal)))
        {
            return new UpException($"the servers' stores differ, so they refuse writes: {string.Join("; ", status.Errors)}", RestoreAll);
        }

        if (LostKeys(status).FirstOrDefault() is { } key)
        {
            return Lost(StoreKey.Parse(key), layout, securePort);
        }

        if (status.Errors.Contains(MaintenanceService.RepairNotWritten))
        {
            return new UpException("the store cannot repair a damaged value, because its file cannot be written (see kapell logs etcd)",
                $"kapell remove {server}; on another server, unless this disk is merely full. Then join again with a new disk");
        }

        if (Find(status, MaintenanceService.DamagedFilePrefix).FirstOrDefault() is { } file)
        {
            return new UpException($"{file} is damaged (see dmesg). Keep this server running: it replaces the file if the disk has room",
                "kapell logs etcd");
        }

        return null;
    }

    private static IEnumerable<string> Find(StatusResponse status, string prefix) =>
        status.Errors.Where(e => e.StartsWith(prefix, StringComparison.Ordinal)).Select(e => e[prefix.Length..]);

    /// <summary>Uses the certificate that needs no role, because the administrator's rights may come from the damaged object.</summary>
    private static string KubectlWithoutRoles(ClusterLayout layout, int securePort)
    {
        string Pki(string file) => ShellText.Quote(layout.PkiFile(file));
        return $"kubectl --kubeconfig /dev/null --server https://127.0.0.1:{securePort} --certificate-authority {Pki("ca.crt")} "
            + $"--client-certificate {Pki("super-admin.crt")} --client-key {Pki("super-admin.key")}";
    }

    private static UpException Lost(StoreKey key, ClusterLayout layout, int securePort)
    {
        string why = $"{key} is damaged on this server's disk (see dmesg), and neither a running server nor a backup here has it";
        if (key.Kind is null)
        {
            return new UpException(why, RestoreAll);
        }

        // Only a damaged object is deleted alone. A repaired Namespace or CustomResourceDefinition would take its content along.
        string target = $"{ShellText.Quote(key.Kind)} {ShellText.Quote(key.Name)}"
            + (key.Namespace is null ? "" : $" -n {ShellText.Quote(key.Namespace)}");
        string kubectl = key.Kind is "clusterroles" or "clusterrolebindings" ? KubectlWithoutRoles(layout, securePort) : "kubectl";
        string delete = $"{kubectl} get {target} 2>&1 | grep -q StorageReadError && {kubectl} delete {target}";
        string recreate = $"{delete}; then create it again. A restart of Kapell does that for the cluster's own objects";
        return key switch
        {
            { Namespace: "kube-system", Name: "kapell-removed-nodes" } =>
                new($"{why}. All nodes are refused meanwhile", $"{delete}; then kapell remove each node again that was removed"),
            { Kind: "persistentvolumeclaims" or "statefulsets" } =>
                new($"{why}. Deleting it may delete an application's files", $"kapell restore FILE --only {key}"),
            { Kind: "namespaces" } => new($"{why}. kapell restore FILE --only {key.Name} takes it from another backup", recreate),
            _ when key.Kind.Contains('.') =>
                new($"{why}. Its deletion deletes what it owns, so first remove it from the ownerReferences of claims and Secrets",
                    $"then {recreate}"),
            { Namespace: null } => new(why, recreate),
            _ => new($"{why}. kapell restore FILE --only {key} takes it from another backup", recreate),
        };
    }
}
