using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;

namespace Kapell.Cluster.Servers;

/// <summary>Waits until all servers are healthy, which is the precondition for restarting one in an upgrade or key rotation.</summary>
/// <param name="port">The API servers' port.</param>
internal sealed class ServerHealth(ClusterLayout layout, StoreMembers members, int port, TimeProvider time)
{
    private static readonly TimeSpan LookEvery = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(3);

    /// <param name="work">The operation, for the error message, such as "keys are rotated".</param>
    /// <exception cref="UpException">A server stays unhealthy.</exception>
    public async Task<ServerReport> UntilWellAsync(string work, CancellationToken stopping)
    {
        for (long began = time.GetTimestamp(); ;)
        {
            ServerReport report = await members.ReportAsync(stopping);
            string[] silent = [.. report.Servers.Where(static s => !s.IsAlive).Select(static s => s.Name)];
            if (silent.Length == 0 && report.IsWell && await AreReadyAsync(stopping))
            {
                return report;
            }

            if (time.GetElapsedTime(began) > Patience)
            {
                string names = silent.Length == 0 ? "" : $"; not answering: {string.Join(", ", silent)}";
                throw new UpException($"{work} only while all servers are healthy{names}",
                    "start them, or take out those that are lost with kapell remove; then run the same command again to resume");
            }

            await time.DelayAsync(LookEvery, stopping);
        }
    }

    private async Task<bool> AreReadyAsync(CancellationToken stopping)
    {
        bool[] all = await Task.WhenAll(members.Known.Select(async url =>
        {
            using ClusterClient client = new(layout, "ca", "super-admin", port, new Uri(url).Host);
            return (await client.TryGetAsync("/readyz", stopping)).Good;
        }));
        return all.All(static a => a);
    }
}
