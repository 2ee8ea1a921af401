using System.Net;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Pki;
using Kapell.Cluster.Volumes;
using Kapell.Machinery;
using Kapell.Node.Named;
using Kapell.Node.Runtime;

namespace Kapell.Node.Status;

/// <summary>The part of a server's <see cref="StatusCheck"/> that examines the cluster's objects, once the API answers.</summary>
internal sealed class ObjectChecks(ClusterLayout layout, ReadyState ready, ClusterClient api, StatusReport report, TimeProvider time)
{
    private const int ProblemsMax = 5;

    private readonly KeptFlags _flags = new(layout);
    private JsonObject[] _nodes = [];
    private KubeObject[]? _ingresses, _gateways;

    /// <summary>True if this server's pods only seem to run, so that it has no DNS, ingress or pod network.</summary>
    public required bool IsSimulated { get; init; }

    /// <summary>Gives the commands that empty the containerd of a node.</summary>
    public static string ResetAdvice(ClusterLayout layout, ReadyState ready, string node)
    {
        ClusterLayout? here = node == ready.NodeName ? layout
            : Array.Find(StatusCheck.WorkersOf(layout), worker => worker.Name == node)?.Data;
        return here is null ? $"on that machine, kapell down; then, in its data folder, {ContainerdRunner.ResetAdvice("containerd")}"
            : $"kapell down {NamedCluster.FlagOf(layout)}; then {ContainerdRunner.ResetAdvice(here.Containerd)}";
    }

    public async Task RunAsync()
    {
        JsonObject[] pods = await CheckNodesAndPodsAsync();
        using KubeClient admin = ClusterRequests.AsAdministrator(layout, ready.SecurePort, time);
        await CheckWebhooksAsync(admin);
        await CheckSecretsAsync(admin);
        await CheckCopiesAsync(admin);
        await CheckPeriodsAsync(admin);
        await CheckProgressAsync(admin, pods);
        await CheckServicesAsync(pods);
        await CheckSiteCertificatesAsync();
    }

    /// <returns>All pods.</returns>
    private async Task<JsonObject[]> CheckNodesAndPodsAsync()
    {
        JsonObject[]? nodes = await ListAsync("/api/v1/nodes");
        if (nodes is not null)
        {
            _nodes = nodes;
            report.Nodes = [.. nodes.Select(report.AddNode)];
            report.Add("node", NodeRange.Conflicts(nodes), healthy: false);
            IEnumerable<KubeObject> others = nodes.Select(KubeObject.From).Where(node => node.Name != ready.NodeName);
            report.Add("node", NodeFaults.Among(others).Select(ProblemException.Show), healthy: false);
        }
        else
        {
            report.Add("nodes", "cannot be listed", healthy: false);
        }

        report.Add("DNS", Runs("dns") ? (await ClusterDns.CustomFaultsAsync(api, default)).Select(VisibleText.Line) : []);
        JsonObject[]? pods = await ListAsync("/api/v1/pods");
        report.Pods = CountPhases("pods", pods);
        await CheckWorkloadsAsync(nodes ?? [], pods ?? []);
        await CheckSandboxesAsync(pods ?? []);
        await CheckHarmfulPodsAsync(nodes ?? [], new HarmfulPods((pods ?? []).Select(KubeObject.From)));
        List<ProblemException> missing = await new MissingObjects(ListAsync)
            .FindAsync(part => Runs(part) && !ready.NoNode, ready.ServiceCidr, $"a start creates it again: {Restart()}");
        report.Add("objects", missing.Select(ProblemException.Show), healthy: false);
        if (Runs("routes") && Runs("cni") && !ready.NoNode)
        {
            TunnelCheck tunnels = new(target => TunnelCheck.AnswersAsync(target, StatusCheck.AnswersWithin, time));
            ProblemException[] cutOff = await tunnels.FindAsync(
                (nodes ?? []).Select(KubeObject.From).Where(node => node.Name != ready.NodeName), (pods ?? []).Select(KubeObject.From));
            report.Add("tunnel", cutOff.Select(ProblemException.Show), healthy: false);
        }

        if (_flags.IsOn("hosting"))
        {
            report.HostedClusters = CountPhases("hosted", await ListAsync("/apis/kapell.io/v1alpha1/clusters"));
        }

        return pods ?? [];
    }

    private async Task CheckWorkloadsAsync(JsonObject[] nodes, JsonObject[] pods)
    {
        bool areAllWell = report.Nodes?.TrueForAll(static n => n is (_, true, [])) != false;
        bool doAllRun = report.Pods?.ContainsKey("Pending") != true;
        JsonObject[] volumes = areAllWell && doAllRun ? [] : await ListAsync("/api/v1/persistentvolumes") ?? [];
        JsonObject[] deployments = areAllWell ? [] : await ListAsync("/apis/apps/v1/deployments") ?? [];
        WaitingWorkloads waiting = new(nodes.Select(KubeObject.From), volumes.Select(KubeObject.From))
        {
            Deployments = [.. deployments.Select(KubeObject.From)],
        };
        report.Add("waits", waiting.Among(pods.Select(KubeObject.From)).Select(ProblemException.Show), healthy: false);
    }

    private async Task CheckSandboxesAsync(JsonObject[] pods)
    {
        SandboxFaults faults = new(pods.Select(KubeObject.From));
        JsonObject[] events = faults.NeedsEvents ? await ListAsync(SandboxFaults.EventsPath) ?? [] : [];
        report.Add("runtime", faults.DamagedSnapshotsIn(events.Select(KubeObject.From)).Select(node =>
            $"containerd on {VisibleText.Line(node)} cannot start a pod, and its snapshots may be damaged; see kubectl get events\n"
                + $"  next: {ResetAdvice(layout, ready, node)}"), healthy: false);
        report.Add("runtime", faults.BrokenPluginsIn(events.Select(KubeObject.From)).Select(static broken =>
            VisibleText.Line($"a pod on {broken.Node} gets no network: {broken.Message}")
                + "\n  next: on that machine, install the CNI plugins again; Debian's package is containernetworking-plugins"),
            healthy: false);
    }

    private async Task CheckHarmfulPodsAsync(JsonObject[] nodes, HarmfulPods pods)
    {
        JsonObject[] claims = pods.UseClaims ? await ListAsync("/api/v1/persistentvolumeclaims") ?? [] : [];
        report.Add("claim", pods.OnDeletedClaims(claims.Select(KubeObject.From), time.GetUtcNow()).Select(ProblemException.Show), false);
        report.Add("tunnel", Runs("routes") && Runs("cni") && nodes.Length > 1 ? pods.OnTunnel().Select(ProblemException.Show) : [], false);
        if (Runs("ingress") && await ListSitePortsAsync() is [_, ..] ports)
        {
            KubeObject[] servers = [.. nodes.Select(KubeObject.From)
                .Where(node => node.Name == ready.NodeName || node.Labels.ContainsKey("node-role.kubernetes.io/control-plane"))];
            IEnumerable<KubeObject> services = (await ListAsync("/api/v1/services") ?? []).Select(KubeObject.From);
            report.Add("traffic", pods.OnIngress(servers, ports, services).Select(ProblemException.Show), healthy: false);
        }
    }

    private async Task<int[]> ListSitePortsAsync() => HarmfulPods.PortsOfSites(
        ["kapell", .. (_flags.Setting("ingress-class") ?? "").Split(',').Select(static entry => entry.Split('=')[0].Trim())],
        await ListIngressesAsync(), await ListGatewaysAsync());

    private async Task<KubeObject[]> ListIngressesAsync() => _ingresses ??= await ListSitesAsync("networking.k8s.io", "ingresses");

    private async Task<KubeObject[]> ListGatewaysAsync() => _gateways ??= await ListSitesAsync("gateway.networking.k8s.io", "gateways");

    /// <summary>Lists the Ingresses or Gateways. A failed request fails the report, unless the cluster lacks the resource.</summary>
    private async Task<KubeObject[]> ListSitesAsync(string group, string resource)
    {
        string path = $"/apis/{group}/v1/{resource}";
        JsonObject[]? sites = await ListAsync(path);
        if (sites is null && await api.ProbeAsync(path, default) != HttpStatusCode.NotFound)
        {
            report.Add("site", $"not checked, because the {resource} cannot be listed", healthy: false);
        }

        return [.. (sites ?? []).Select(KubeObject.From)];
    }

    private bool Runs(string part) => !IsSimulated && !ready.Disabled.Contains(part);

    private string Restart() => $"kapell down --keep-containers {NamedCluster.FlagOf(layout)}; kapell up {NamedCluster.FlagOf(layout)}";

    /// <summary>Looks for symptoms only if no cause is known, because a full disk or a dead webhook needs its own command.</summary>
    private async Task CheckProgressAsync(KubeClient admin, JsonObject[] pods)
    {
        if (!report.IsHealthy)
        {
            return;
        }

        using CancellationTokenSource deadline = new(TimeSpan.FromMinutes(2), time);
        try
        {
            if (await new IdleLeaders(admin, time).FindAsync(Restart(), deadline.Token) is { } idle)
            {
                report.Add("leader", ProblemException.Show(idle), healthy: false);
            }

            StuckWorkloads stuck = new(admin, node => ResetAdvice(layout, ready, node), time);
            List<ProblemException> found = await stuck.FindAsync(pods.Select(KubeObject.From), deadline.Token);
            report.Add("stuck", found.Select(ProblemException.Show), healthy: false);
            report.Add("down", stuck.Others.Select(ProblemException.Show));
        }
        catch (Exception e) when (Polling.IsTransient(e, default))
        {
            report.Add("progress", "not checked: " + VisibleText.Line(Polling.Reason(e)), healthy: false);
        }
    }

    /// <summary>Looks for this symptom only if no cause is known, as <see cref="CheckProgressAsync"/> does.</summary>
    private async Task CheckServicesAsync(JsonObject[] pods)
    {
        if (!report.IsHealthy || await FindUnreachableAsync(pods) is [])
        {
            return;
        }

        // The first list of pods is older than that of the slices, which matters during a rollout.
        await time.DelayAsync(TimeSpan.FromSeconds(2), default);
        ProblemException[] found = await FindUnreachableAsync(await ListAsync("/api/v1/pods"));
        report.Add("service", found.Take(ProblemsMax).Select(ProblemException.Show), healthy: false);
    }

    private async Task<ProblemException[]> FindUnreachableAsync(JsonObject[]? pods)
    {
        if (pods is null || await ListAsync("/api/v1/services") is not { } services
            || await ListAsync("/apis/discovery.k8s.io/v1/endpointslices") is not { } slices)
        {
            return [new("not checked, because the pods, Services or EndpointSlices cannot be listed", "run kapell status again")];
        }

        UnreachableServices unreachable = new(
            _nodes.Select(KubeObject.From), pods.Select(KubeObject.From), slices.Select(KubeObject.From), time.GetUtcNow());
        return [.. unreachable.Among(services.Select(KubeObject.From))];
    }

    private async Task CheckSiteCertificatesAsync()
    {
        SiteCertificates certificates = new(await ListIngressesAsync(), await ListGatewaysAsync());
        JsonObject[]? secrets = certificates.NeedsSecrets ? await ListAsync(SiteCertificates.SecretsPath) : [];
        if (secrets is null)
        {
            report.Add("site", "not checked, because the Secrets cannot be listed", healthy: false);
            return;
        }

        foreach ((ProblemException problem, bool hasExpired) in certificates.FindEnding(secrets.Select(KubeObject.From), time.GetUtcNow())
            .OrderByDescending(static found => found.HasExpired).Take(ProblemsMax))
        {
            report.Add("site", ProblemException.Show(problem), healthy: !hasExpired);
        }
    }

    private async Task CheckWebhooksAsync(KubeClient admin)
    {
        try
        {
            report.Add("webhook", (await AdmissionCheck.FindAsync(admin.Config, time, default)).Select(ProblemException.Show), false);
        }
        catch (Exception e) when (Polling.IsTransient(e, default))
        {
            report.Add("webhook", "not checked: " + VisibleText.Line(Polling.Reason(e)), healthy: false);
        }
    }

    /// <summary>The API server warns of the objects that it cannot decrypt in every list, also in one that selects none.</summary>
    private async Task CheckSecretsAsync(KubeClient admin)
    {
        using CancellationTokenSource deadline = new(StatusCheck.AnswersWithin, time);
        using HttpRequestMessage list = new(HttpMethod.Get, new Uri("/api/v1/secrets?labelSelector=kapell.io/none", UriKind.Relative));
        try
        {
            using HttpResponseMessage answer = await admin.SendAsync(list, deadline.Token);
            if (answer.Headers.TryGetValues("Warning", out IEnumerable<string>? warnings))
            {
                string warning = warnings.First().Split('"', 2)[^1][..^1].Replace("\\\"", "\"", StringComparison.Ordinal);
                report.Add("secrets", $"{VisibleText.Line(warning)}\n  next: if its key is gone: kapell down, put it back into "
                    + $"{layout.PkiFile(ClusterPki.EncryptionFile)}, remove the .spare file beside that, and kapell up. "
                    + "kapell restore FILE --copy --data-dir NEW puts a backup's keys into NEW/pki", healthy: false);
            }
        }
        catch (Exception e) when (e is OperationCanceledException || Polling.IsTransient(e, default))
        {
            report.Add("secrets", "not checked: " + VisibleText.Line(Polling.Reason(e)));
        }
    }

    /// <summary>Warns of the claims that would be lost with their node. The cluster still counts as healthy.</summary>
    private async Task CheckCopiesAsync(KubeClient admin)
    {
        const int NamedMax = 5;
        using CancellationTokenSource deadline = new(StatusCheck.AnswersWithin, time);
        try
        {
            // The list reads the folder of backups, whose share may hang.
            CancellationToken limit = deadline.Token;
            string[] exposed = [.. (await Task.Run(() => CopyReports.ListAsync(admin, layout, ready.NodeName, own: null, limit))
                .WaitAsync(limit))
                .Where(claim => claim.IsExposed(time.GetUtcNow())).Select(static claim => claim.Claim.Name)];
            if (exposed.Length > 0)
            {
                string more = exposed.Length > NamedMax ? $" and {exposed.Length - NamedMax} more" : "";
                report.Add("volumes", "no recent copy on another machine or in a bucket: "
                    + VisibleText.Line(string.Join(", ", exposed.Take(NamedMax))) + $"{more}; see kapell volumes");
            }
        }
        catch (Exception e) when (Polling.IsTransient(e, default))
        {
            report.Add("volumes", "not checked: " + VisibleText.Line(Polling.Reason(e)));
        }
    }

    private async Task CheckPeriodsAsync(KubeClient admin)
    {
        using CancellationTokenSource deadline = new(TimeSpan.FromSeconds(30), time);
        try
        {
            List<ProblemException> idle = await UncopiedClaims.FindIdlePeriodsAsync(admin, deadline.Token);
            report.Add("volumes", idle.Select(ProblemException.Show), healthy: false);
        }
        catch (Exception e) when (Polling.IsTransient(e, default))
        {
            report.Add("periods", "not checked: " + VisibleText.Line(Polling.Reason(e)), healthy: false);
        }
    }

    /// <returns>Null if the request fails.</returns>
    private async Task<JsonObject[]?> ListAsync(string path) =>
        await api.TryReadAsync(path, default) is JsonObject list ? [.. list.Items("items")] : null;

    private Dictionary<string, int>? CountPhases(string part, JsonObject[]? objects)
    {
        Dictionary<string, int>? phases = objects?.CountBy(static o => (string?)o["status"]?["phase"] ?? "Unknown").ToDictionary();
        IEnumerable<string> counts = phases?.Select(static p => $"{p.Value} {p.Key}") ?? ["cannot be listed"];
        report.Add(part, VisibleText.Line(string.Join(", ", counts.DefaultIfEmpty("none"))));
        return phases;
    }
}
