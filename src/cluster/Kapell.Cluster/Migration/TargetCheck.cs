using System.Net;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Restoring;
using Kapell.Machinery;

namespace Kapell.Cluster.Migration;

/// <summary>Checks that a running cluster can take a plan's objects.</summary>
internal static class TargetCheck
{
    private static readonly GroupVersionResource ServiceCidrs = new("networking.k8s.io", "v1", "servicecidrs");

    /// <summary>The value of <c>--service-cidr</c> with which the source's Services keep their addresses.</summary>
    public static string ServiceRangeOf(MigrationPlan plan)
    {
        if (plan.Of("servicecidrs").FirstOrDefault(static range => range.Name == "kubernetes") is { } declared)
        {
            return string.Join(',', declared.Spec.Items("cidrs"));
        }

        // Before Kubernetes 1.33 the API does not tell the range: take one of the usual size that holds all addresses.
        return string.Join(',', plan.Of("services").SelectMany(AddressesOf).GroupBy(static a => a.AddressFamily).Select(static family =>
        {
            byte[] first = family.First().GetAddressBytes();
            for (int prefix = (first.Length * 8) - 1; ; prefix--)
            {
                first[prefix / 8] &= (byte)~(0x80 >> (prefix % 8));
                IPNetwork range = new(new IPAddress(first), prefix);
                if (prefix <= (first.Length * 8) - 16 && family.All(range.Contains))
                {
                    return range;
                }
            }
        }));
    }

    /// <returns>The paths of the objects that the target has already, and keeps.</returns>
    /// <exception cref="UpException">The target has data or workloads of the same names, or another service range.</exception>
    public static async Task<List<string>> RunAsync(KubeClient target, MigrationPlan plan, bool keepsAddresses, CancellationToken stopping)
    {
        IPNetwork[] ranges = [.. (await target.ListAsync(ServiceCidrs, "", stopping)).Items
            .SelectMany(static range => range.Spec.Items("cidrs")).Select(static cidr => IPNetwork.Parse(cidr.ToString()))];
        IPAddress? outside = plan.MovingOf("services").SelectMany(AddressesOf).FirstOrDefault(a => !ranges.Any(range => range.Contains(a)));
        if (keepsAddresses && outside is not null)
        {
            throw new UpException($"the Service address {outside} is outside this cluster's range {string.Join(',', ranges)}",
                $"add --new-addresses, or move into a new cluster with --service-cidr {ServiceRangeOf(plan)}");
        }

        List<string> existing = [];
        foreach (BackupObject item in plan.Moving.Where(static item => !ObjectImport.IsMerged(item)))
        {
            if (await BackupObjects.FindAsync(target, item.Resource.Id, item.Value.Key, stopping) is null)
            {
                continue;
            }

            // Definitions, classes and kube-system's objects may be Kapell's own. Anything else would mix two applications.
            if (item.Value.Namespace is not ("" or "kube-system" or "kube-public")
                || item.Resource.BuiltIn is "persistentvolumes" or "persistentvolumeclaims")
            {
                throw new UpException($"{MigrationPlan.PathOf(item)} exists in both clusters",
                    "delete it here, name it with --skip, or move into a new cluster");
            }

            existing.Add(MigrationPlan.PathOf(item));
        }

        return existing;
    }

    private static IEnumerable<IPAddress> AddressesOf(KubeObject service) =>
        service.Spec.Items("clusterIPs").Select(static ip => ip.ToString()).Where(static ip => ip != "None").Select(IPAddress.Parse);
}
