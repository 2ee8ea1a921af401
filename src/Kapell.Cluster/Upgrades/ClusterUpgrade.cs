using System.Security.Cryptography;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Servers;
using Kapell.Core.Pods;
using Kapell.Core.Tokens;
using Kapell.Machinery;

namespace Kapell.Cluster.Upgrades;

/// <summary>
/// Drives a rolling upgrade: one machine at a time replaces its program and restarts. Servers go first, the etcd leader last among them. If
/// the new program does not become ready on a machine, that machine rolls back and the upgrade stops.
/// </summary>
/// <param name="connect">Connects to this server's API server as administrator.</param>
internal sealed class ClusterUpgrade(ClusterLayout layout, ServerHealth health, Func<KubeClient> connect, TimeProvider time,
    TextWriter output)
{
    private const string Again = "run the same command again: machines that have the program are left out";
    private static readonly TimeSpan LookEvery = TimeSpan.FromMilliseconds(500);

    /// <summary>
    /// The timeout per machine: longer than a rollback takes, and shorter than the time after which VoterKeeper replaces an unreachable
    /// voter.
    /// </summary>
    private static readonly TimeSpan MachineMax = TimeSpan.FromMinutes(8);

    /// <param name="file">The new program.</param>
    /// <exception cref="UpException">A machine rolled back, or did not upgrade in time.</exception>
    public async Task RunAsync(string file, CancellationToken stopping)
    {
        string digest = await new ProgramFolder(layout, time).AddAsync(file, stopping);
        string id = RandomNumberGenerator.GetHexString(8, lowercase: true);
        ServerReport report = await health.UntilWellAsync("machines are upgraded", stopping);
        string[] servers = [.. report.Servers.OrderBy(static s => s.Leads).Select(static s => s.Name)];
        KubeList nodes = await AskAsync((c, t) => c.ListAsync(Resources.Nodes, "", t), stopping);
        KubeObject[] workers = [.. nodes.Items.Where(n => n.Annotations.ContainsKey("kapell.io/machine") && !servers.Contains(n.Name))];
        string[] away = [.. workers.Where(static n => !n.IsReady()).Select(static n => n.Name)];
        foreach (string machine in servers.Concat(workers.Select(static n => n.Name).Except(away)))
        {
            await health.UntilWellAsync("machines are upgraded", stopping);
            long began = time.GetTimestamp();
            await OrderAsync($"{digest} {machine} {id}", stopping);
            await UntilDoneAsync(machine, digest, id, stopping);
            output.WriteLine($"{machine} runs the new program ({time.GetElapsedTime(began).TotalSeconds:0} s)");
            await output.FlushAsync(stopping);
        }

        await health.UntilWellAsync("an upgrade ends", stopping);
        await OrderAsync(null, stopping);
        if (away.Length > 0)
        {
            output.WriteLine($"not Ready, and so not upgraded: {string.Join(", ", away)}\n  next: start them; then {Again}");
        }
    }

    private async Task UntilDoneAsync(string machine, string digest, string id, CancellationToken stopping)
    {
        for (long began = time.GetTimestamp(); ;)
        {
            KubeObject node = await AskAsync((c, t) => c.GetAsync(Resources.Nodes, new ObjectKey("", machine), t), stopping);
            string said = node.Annotations.GetValueOrDefault(ProgramFollower.Annotation, "");
            if (said == digest && node.IsReady())
            {
                return;
            }

            if (said.StartsWith(id, StringComparison.Ordinal))
            {
                await OrderAsync(null, stopping);
                throw new UpException($"{machine} went back to its former program. The new one {said[(id.Length + 1)..]}",
                    $"see kapell logs there. The machines that come after it were not changed. Then {Again}");
            }

            if (time.GetElapsedTime(began) > MachineMax)
            {
                await OrderAsync(null, stopping);
                throw new UpException($"{machine} has not upgraded in time",
                    $"does it run the same version of kapell? A package of it can be installed there by hand. Then {Again}");
            }

            await time.DelayAsync(LookEvery, stopping);
        }
    }

    /// <param name="order">Null ends the upgrade.</param>
    private Task<bool> OrderAsync(string? order, CancellationToken stopping) => AskAsync(async (client, t) =>
    {
        JsonObject data = new() { ["data"] = new JsonObject { [ProgramFollower.OrderKey] = order } };
        try
        {
            await client.PatchAsync(Resources.ConfigMaps, ClusterInfo.Key, PatchKind.Merge, data, t);
        }
        catch (StatusException e) when (e.IsNotFound && order is not null)
        {
            // cluster-info exists only after an invitation. Create it; a later kapell invite adds the other keys.
            data["apiVersion"] = "v1";
            data["kind"] = "ConfigMap";
            data["metadata"] = new JsonObject { ["name"] = ClusterInfo.Key.Name };
            await client.CreateAsync(Resources.ConfigMaps, ClusterInfo.Key.Namespace, data, t);
        }

        return true;
    }, stopping);

    /// <summary>Retries on errors, because this server also restarts during the upgrade.</summary>
    private async Task<T> AskAsync<T>(Func<KubeClient, CancellationToken, Task<T>> ask, CancellationToken stopping)
    {
        for (long began = time.GetTimestamp(); ;)
        {
            try
            {
                using KubeClient client = connect();
                return await ask(client, stopping);
            }
            catch (Exception e) when (e is StatusException or HttpRequestException or IOException or TimeoutException
                || (e is OperationCanceledException && !stopping.IsCancellationRequested))
            {
                if (time.GetElapsedTime(began) > MachineMax)
                {
                    throw new UpException($"the cluster does not answer: {e.GetBaseException().Message}",
                        $"see kapell status; then {Again}");
                }
            }

            await time.DelayAsync(LookEvery, stopping);
        }
    }
}
