using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Core.Tokens;
using Kapell.Machinery;

namespace Kapell.Cluster.Upgrades;

/// <summary>
/// A machine's side of a rolling upgrade. cluster-info names one machine and the program's digest; that machine downloads the program and
/// reports in a Node annotation what it runs. Only programs in a server's folder can be downloaded, so write access to cluster-info does
/// not allow running arbitrary code.
/// </summary>
internal sealed class ProgramFollower(ClusterLayout layout, string machine, TimeProvider time)
{
    /// <summary>
    /// The key in cluster-info with the upgrade order, as <c>SHA256 MACHINE ID</c>. Each run of <c>kapell upgrade</c> has a new id.
    /// </summary>
    public const string OrderKey = "program";

    /// <summary>The Node annotation with the digest of the running program, or <c>ID failed: REASON</c>.</summary>
    public const string Annotation = "kapell.io/program";

    private const string Running = "/proc/self/exe";
    private readonly ProgramFolder _programs = new(layout, time);
    private string? _own;

    /// <summary>The file with the reason for the last rollback, as <c>ID failed: REASON</c>.</summary>
    public static string FaultFile(ClusterLayout layout) => layout.ConfFile("upgrade-fault");

    /// <param name="client">A client that may patch this machine's Node.</param>
    /// <param name="servers">Returns the API servers that may have the program.</param>
    /// <returns>The program that is to replace this one; null if there is nothing to do.</returns>
    /// <exception cref="StatusException">The API server refuses a request or is unavailable.</exception>
    public async Task<NextProgram?> FollowAsync(KubeClient client, Func<IEnumerable<RestConfig>> servers, CancellationToken stopping)
    {
        string order = await OrderAsync(client, stopping);
        if (order.Split(' ') is not [var digest, var wanted, var id] || wanted != machine || !File.Exists(Running))
        {
            if (order.Length == 0)
            {
                _programs.DeleteOld();
            }

            return null;
        }

        _own ??= await ProgramFolder.DigestOfAsync(Running, stopping);
        string fault = File.Exists(FaultFile(layout)) ? (await File.ReadAllTextAsync(FaultFile(layout), stopping)).Trim() : "";
        if (_own == digest || fault.StartsWith(id, StringComparison.Ordinal))
        {
            await SayAsync(client, _own == digest ? digest : fault, stopping);
            return null;
        }

        if (!File.Exists(_programs.PathOf(digest)))
        {
            await _programs.FetchAsync(digest, servers(), stopping);
        }

        return new NextProgram(_programs.PathOf(digest), id);
    }

    public static async Task<string> OrderAsync(KubeClient client, CancellationToken stopping)
    {
        try
        {
            return (await client.GetAsync(Resources.ConfigMaps, ClusterInfo.Key, stopping)).Root.Get("data").Text(OrderKey);
        }
        catch (StatusException e) when (e.IsNotFound || e.Code == 403)
        {
            return ""; // cluster-info does not exist, or is not readable
        }
    }

    private async Task SayAsync(KubeClient client, string text, CancellationToken stopping)
    {
        ObjectKey node = new("", machine);
        if ((await client.GetAsync(Resources.Nodes, node, stopping)).Annotations.GetValueOrDefault(Annotation) != text)
        {
            await client.PatchAsync(Resources.Nodes, node, PatchKind.Merge, new JsonObject
            {
                ["metadata"] = new JsonObject { ["annotations"] = new JsonObject { [Annotation] = text } },
            }, stopping);
        }
    }
}

/// <summary>A program that replaces the running one.</summary>
/// <param name="OrderId">The upgrade's id, for reporting a failure.</param>
internal sealed record NextProgram(string File, string OrderId);
