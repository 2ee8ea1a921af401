using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Component;
using Kapell.Machinery;

namespace Kapell.Cluster;

/// <summary>Waits for this machine's API server, and for nodes to register with it. A component that exits ends the wait.</summary>
internal sealed class ApiServerWait(ServerRole role)
{
    private const string WebhookHint =
        "; if an admission webhook is in the way, start again, and delete its configuration with kubectl while the start waits";

    public Polling Polling { get; } = new(role.Time, StartLimit.Of(role.Options))
    {
        Interval = Interval(role.Options),
        WaitsForPerson = role.Damage.HoldsUpStartAsync,
    };

    /// <summary>The polling interval, which is shorter for test clusters.</summary>
    public static TimeSpan Interval(ClusterOptions options) => TimeSpan.FromMilliseconds(options.Durable ? 25 : 5);

    /// <summary>Repeats a request to the API server until it succeeds.</summary>
    /// <param name="attempt">Returns the error text, or null on success.</param>
    /// <returns>The URL of the API server.</returns>
    public async Task<string> UntilAsync(Func<ClusterClient, Task<string?>> attempt, CancellationToken stopping)
    {
        await UntilAsync("apiserver is not ready", "apiserver", () => role.Setup.UseAsync(attempt), stopping);
        return $"https://127.0.0.1:{role.Options.SecurePort}";
    }

    /// <summary>Creates objects that the API server can serve without; see <see cref="PostponedSetup"/>.</summary>
    public Task EnsureAsync(Func<ClusterClient, Task<string?>> attempt, CancellationToken stopping) =>
        EnsureAsync("apiserver is not ready", () => role.Setup.UseAsync(attempt), stopping);

    /// <summary>Makes writes that the API server can serve without, as administrator.</summary>
    public Task EnsureAsAdministratorAsync(Func<KubeClient, Task> requests, CancellationToken stopping) =>
        EnsureAsync("apiserver does not answer", () => AsAdministratorOnceAsync(requests), stopping);

    /// <param name="what">The failure for the error message.</param>
    /// <param name="step">Returns the error text, or null on success.</param>
    public Task EnsureAsync(string what, Func<Task<string?>> step, CancellationToken stopping) =>
        role.Postponed.IsAllowed ? role.Postponed.TryAsync(step, stopping) : UntilAsync(what, "apiserver", step, stopping);

    /// <summary>Repeats requests as administrator until they succeed.</summary>
    public Task AsAdministratorAsync(Func<KubeClient, Task> requests, CancellationToken stopping) =>
        UntilAsync("apiserver does not answer", "apiserver", () => AsAdministratorOnceAsync(requests), stopping);

    /// <returns>The node's container runtime.</returns>
    public async Task<string> NodeReadyAsync(string name, NodeReadiness readiness, CancellationToken stopping)
    {
        KubeObject? node = null;
        Task<string?> WhyNotAsync() => role.Api.UseAsync(async client =>
            readiness.WhyNot(node = await client.FindAsync(Resources.Nodes, new ObjectKey("", name), stopping)) is { } why ? why
            // The first pod also needs the default service account, which a controller creates shortly after the namespace.
            : await client.FindAsync(Resources.ServiceAccounts, new ObjectKey("default", "default"), stopping) is null
                ? "the service account default/default is missing; see controller-manager.log" : null);
        if (role.Postponed.IsAllowed
            && await role.Api.UseAsync(client => UserAdmission.RefusalOfStatusAsync(client, name, stopping)) is { } refusal)
        {
            role.Postponed.Add(WhyNotAsync, refusal);
            return "not checked, because its status cannot be written: " + VisibleText.Line(refusal);
        }

        await UntilAsync($"node {name} is not Ready", "kubelet", WhyNotAsync, stopping);
        return NodeReadiness.Describe(node!);
    }

    /// <summary>Waits for a number of nodes. Each new node resets the timeout, because thousands take minutes to register.</summary>
    public async Task NodesAsync(int wanted, CancellationToken stopping)
    {
        if (role.Options.IsHosted)
        {
            await EnsureAsync(async client => await ClusterSimulation.CountNodesAsync(client, stopping) is var count && count < wanted
                ? $"only {count} of {wanted} nodes have registered" : null, stopping);
            return;
        }

        for (int there = 0; there < wanted;)
        {
            int before = there;
            await role.Time.DelayAsync(Polling.Interval, stopping);
            await UntilAsync($"only {before} of {wanted} nodes registered, and no more", "simulated-nodes", () => role.Setup.UseAsync(
                async client => (there = await ClusterSimulation.CountNodesAsync(client, stopping)) > before ? null : ""), stopping);
        }
    }

    private Task<string?> AsAdministratorOnceAsync(Func<KubeClient, Task> requests) => role.Api.UseAsync<string?>(async client =>
    {
        await requests(client);
        return null;
    });

    private Task UntilAsync(string what, string component, Func<Task<string?>> attempt, CancellationToken stopping) =>
        Polling.UntilAsync(what, $"see {Path.Combine(role.Layout.Logs, component + ".log")}{WebhookHint}", () =>
        {
            role.Parts.ThrowIfEnded();
            return attempt();
        }, stopping);
}
