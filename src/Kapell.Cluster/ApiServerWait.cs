using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;

namespace Kapell.Cluster;

/// <summary>Waits for this machine's API server, and for nodes to register with it.</summary>
/// <param name="throwIfEnded">Throws if a component has exited, which ends the wait early.</param>
internal sealed class ApiServerWait(ClusterOptions options, ClusterLayout layout, Action throwIfEnded, TimeProvider time)
{
    /// <summary>The polling interval, which is shorter for test clusters.</summary>
    public static TimeSpan LookEvery(ClusterOptions options) => TimeSpan.FromMilliseconds(options.Durable ? 25 : 5);

    /// <summary>Polls the API server until <paramref name="ask"/> reports success.</summary>
    /// <returns>The URL of the API server.</returns>
    /// <exception cref="UpException"><see cref="ClusterOptions.ReadyTimeout"/> has passed, or a component has exited.</exception>
    public async Task<string> UntilAsync(Func<ClusterClient, Task<(bool Good, string Text)>> ask, CancellationToken stopping)
    {
        using ClusterClient client = new(layout, "ca", "super-admin", options.SecurePort);
        long began = time.GetTimestamp();
        while (true)
        {
            (bool good, string text) = await ask(client);
            if (good)
            {
                return $"https://127.0.0.1:{options.SecurePort}";
            }

            throwIfEnded();
            if (time.GetElapsedTime(began) > options.ReadyTimeout)
            {
                throw new UpException($"apiserver is not ready after {options.ReadyTimeout.TotalSeconds:0} s: {text.Trim()}",
                    "see " + Path.Combine(layout.Logs, "apiserver.log"));
            }

            await time.DelayAsync(LookEvery(options), stopping);
        }
    }

    /// <summary>Writes objects that the cluster needs, and retries until the API server accepts them.</summary>
    /// <param name="ensure">Returns the error text, or null once the objects exist.</param>
    public Task EnsureAsync(Func<ClusterClient, Task<string?>> ensure, CancellationToken stopping) => UntilAsync(async c =>
    {
        string? refusal = await ensure(c);
        return (refusal is null, refusal ?? "");
    }, stopping);

    public async Task<string> NodeReadyAsync(string node, CancellationToken stopping)
    {
        using ClusterClient client = new(layout, "ca", "super-admin", options.SecurePort);
        long began = time.GetTimestamp();
        while (true)
        {
            JsonNode? found = await client.TryReadAsync("/api/v1/nodes/" + node, stopping);
            JsonNode? ready = found?["status"]?["conditions"]?.AsArray().FirstOrDefault(c => (string?)c?["type"] == "Ready");
            // The first pod also needs the default service account, which a controller creates shortly after the namespace.
            if ((string?)ready?["status"] == "True"
                && await client.TryReadAsync("/api/v1/namespaces/default/serviceaccounts/default", stopping) is not null)
            {
                return (string?)found!["status"]?["nodeInfo"]?["containerRuntimeVersion"] ?? "";
            }

            throwIfEnded();
            if (time.GetElapsedTime(began) > options.ReadyTimeout)
            {
                string why = found is null ? "it did not register"
                    : (string?)ready?["status"] == "True" ? "the service account default/default is missing; see controller-manager.log"
                    : (string?)ready?["message"] ?? "it reports no Ready condition";
                throw new UpException($"node {node} is not Ready after {options.ReadyTimeout.TotalSeconds:0} s: {why}",
                    "see " + Path.Combine(layout.Logs, "kubelet.log"));
            }

            await time.DelayAsync(LookEvery(options), stopping);
        }
    }

    /// <summary>
    /// Waits for the wanted number of nodes. Each new node resets the timeout, because thousands take minutes to register.
    /// </summary>
    public async Task NodesAsync(int wanted, CancellationToken stopping)
    {
        using ClusterClient client = new(layout, "ca", "super-admin", options.SecurePort);
        (int there, long since) = (0, time.GetTimestamp());
        while (there < wanted)
        {
            await time.DelayAsync(LookEvery(options), stopping);
            throwIfEnded();
            int now = await ClusterSimulation.CountNodesAsync(client, stopping);
            if (now > there)
            {
                (there, since) = (now, time.GetTimestamp());
            }
            else if (time.GetElapsedTime(since) > options.ReadyTimeout)
            {
                throw new UpException($"only {there} of {wanted} nodes registered, and no more for {options.ReadyTimeout.TotalSeconds:0} s",
                    "see " + Path.Combine(layout.Logs, "simulated-nodes.log"));
            }
        }
    }
}
