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
    private readonly KeptFlags _flags = new(layout);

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
        await CheckWebhooksAsync();
        await CheckSecretsAsync();
        await CheckCopiesAsync();
        await CheckProgressAsync(pods);
    }

    /// <returns>All pods.</returns>
    private async Task<JsonObject[]> CheckNodesAndPodsAsync()
    {
        JsonObject[]? nodes = await ListAsync("/api/v1/nodes");
        if (nodes is not null)
        {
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
        (await ListAsync("/apis/networking.k8s.io/v1/ingresses") ?? []).Select(KubeObject.From),
        (await ListAsync("/apis/gateway.networking.k8s.io/v1/gateways") ?? []).Select(KubeObject.From));

    private bool Runs(string part) => !IsSimulated && !ready.Disabled.Contains(part);

    private string Restart() => $"kapell down --keep-containers {NamedCluster.FlagOf(layout)}; kapell up {NamedCluster.FlagOf(layout)}";

    /// <summary>Looks for symptoms only if no cause is known, because a full disk or a dead webhook needs its own command.</summary>
    private async Task CheckProgressAsync(JsonObject[] pods)
    {
        if (!report.IsHealthy)
        {
            return;
        }

        using KubeClient admin = ClusterRequests.AsAdministrator(layout, ready.SecurePort, time);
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

    private async Task CheckWebhooksAsync()
    {
        using KubeClient admin = ClusterRequests.AsAdministrator(layout, ready.SecurePort, time);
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
    private async Task CheckSecretsAsync()
    {
        using KubeClient admin = ClusterRequests.AsAdministrator(layout, ready.SecurePort, time);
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

    /// <summary>Names the claims that would be lost with their node. That does not make a cluster unhealthy.</summary>
    private async Task CheckCopiesAsync()
    {
        const int NamedMax = 5;
        using KubeClient admin = ClusterRequests.AsAdministrator(layout, ready.SecurePort, time);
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
