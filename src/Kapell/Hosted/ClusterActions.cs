using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;
using static Kapell.Cli.Hosted.ClusterNamespace;

namespace Kapell.Cli.Hosted;

/// <summary><c>kapell cluster create</c>, <c>list</c> and <c>sleep</c>.</summary>
internal sealed class ClusterActions(ClusterNamespace space, TimeProvider time, TextWriter output)
{
    /// <summary>The labels and annotations of a new Cluster.</summary>
    public JsonObject Metadata { get; init; } = [];

    /// <summary>False does not wait until a new Cluster is ready.</summary>
    public bool Waits { get; init; } = true;

    /// <param name="created">Is called with the new Cluster, before the wait.</param>
    public async Task CreateAsync(string name, JsonObject spec, Func<HostedCluster, Task>? created = null)
    {
        long began = time.GetTimestamp();
        JsonObject manifest = new()
        {
            ["apiVersion"] = HostedCluster.Resource.ApiVersion,
            ["kind"] = "Cluster",
            ["metadata"] = Metadata.DeepClone(),
            ["spec"] = spec,
        };
        manifest.ObjectOrNew("metadata")["name"] = name;

        // The definition of an earlier release would drop the hold without an error.
        RequestOptions options = spec.Bool("holdPods") ? new() { FieldValidation = "Strict" } : new();
        ObjectKey place = new(space.Name, "");
        HostedCluster cluster = new(await space.Client.CreateAsync(HostedCluster.Resource, place, manifest, options, default));
        if (created is not null)
        {
            await created(cluster);
        }

        if (!Waits)
        {
            return;
        }

        string next = $"the manager keeps trying; {space.Describe(name)}, or kapell cluster delete {name}{space.Flag}";
        await space.UntilAsync($"cluster {name} is not ready", next, async () =>
        {
            cluster = await space.GetAsync(name);
            return cluster.Object.Status.Text("phase") switch
            {
                Phases.Failed => throw new UpException($"cluster {name} has failed: {MessageOf(cluster)}", next),
                "" => "no manager has seen it",
                _ => cluster.Version.Length > 0 ? null : MessageOf(cluster),
            };
        });
        output.WriteLine(ClusterHints.Address($"cluster {name} is ready after {time.GetElapsedTime(began).TotalSeconds:0.0} s\n"
            + $"  next: kapell cluster kubeconfig {name}{space.Flag} >{name}.yaml; kubectl --kubeconfig {name}.yaml get nodes"));
        foreach (string fault in MessageOf(cluster, "Degraded").Split('\n', StringSplitOptions.RemoveEmptyEntries))
        {
            Warn(fault);
        }
    }

    public void Warn(string text) => output.WriteLine(ClusterHints.Address($"warning: {VisibleText.Line(text)}"));

    /// <summary>Returns the newest volume of a deleted Cluster, and tells the user of the others.</summary>
    public async Task<string> ChooseVolumeAsync(string name)
    {
        KubeObject[] claims = [.. (await space.ClaimsAsync()).Where(claim => claim.Labels[HostedCluster.Label] == name)];
        string newest = claims.Select(VolumeOf).LastOrDefault() ?? throw space.NoSuch(name);
        if (claims.Select(VolumeOf).Except([newest]).ToArray() is [_, ..] older)
        {
            output.WriteLine(
                $"taking the newest volume of {name}, {newest}; restore --volume takes an older one: {string.Join(", ", older)}");
        }

        return newest;
    }

    public async Task ListAsync(ReportFormat format)
    {
        HostedCluster[] clusters = await space.ListAsync();
        IEnumerable<Row> deleted = (await space.ClaimsAsync()).Where(claim => clusters.All(c => c.Volume != VolumeOf(claim)))
            .DistinctBy(VolumeOf).Select(RowOfDeleted);
        Row[] rows = [.. clusters.Select(RowOf), .. deleted];
        int width = rows.Select(static r => r.Name.Length).Append(4).Max();
        string Line(Row r) =>
            VisibleText.Line($"{r.Name.PadRight(width)}  {r.Phase,-8}  {r.Version,-8}  {r.Volume}  {Summarize(r)}".TrimEnd());
        if (!format.IsJson)
        {
            Row heading = new("NAME", "PHASE", "VERSION", "VOLUME", "");
            output.WriteLine(rows.Length == 0 ? $"no clusters in the namespace {space.Name}" : Line(heading));
        }

        format.Print(output, rows, Line, static r => new JsonObject
        {
            ["name"] = r.Name,
            ["phase"] = r.Phase,
            ["version"] = r.Version,
            ["volume"] = r.Volume,
            ["message"] = r.Note,
        });
    }

    public async Task SleepAsync(string name)
    {
        string request = KubeTime.FormatMicro(time.GetUtcNow());
        await space.Client.AnnotateAsync(HostedCluster.Resource, new(space.Name, name), HostedCluster.SleepAnnotation, request, default);
        await space.UntilAsync($"cluster {name} does not sleep", space.Describe(name), async () =>
        {
            HostedCluster cluster = await space.GetAsync(name);
            if (cluster.Object.Status.Text("sleepRequest") != request)
            {
                return "the manager has not obeyed: " + MessageOf(cluster);
            }

            if (cluster.Object.Status.Text("phase") != Phases.Sleeping)
            {
                throw new UpException($"cluster {name} stays awake, or was woken again at once. {MessageOf(cluster, "Degraded")}".Trim(),
                    "stop its clients and nodes, and suspend CronJobs that are due");
            }

            return await space.ListAsync(Resources.Pods, $"{TenantObjects.VolumeLabel}={cluster.Volume}") is [] ? null : "its pods stop";
        });
        output.WriteLine($"cluster {name} sleeps; the next connection wakes it");
    }

    /// <summary>A row's reasons in one line. The phase Ready says only that the API server answers.</summary>
    private static string Summarize(Row row)
    {
        string reasons = row.Note.Replace("\n", "; ", StringComparison.Ordinal);
        bool isDegraded = row is { Note.Length: > 0, Phase: Phases.Ready or Phases.Sleeping };
        return isDegraded ? "Degraded: " + reasons : reasons;
    }

    private static Row RowOf(HostedCluster cluster)
    {
        string phase = cluster.Object.Status.Text("phase");
        string note = MessageOf(cluster, phase is Phases.Ready or Phases.Sleeping ? "Degraded" : "Ready");
        return new Row(cluster.Name, phase.Length > 0 ? phase : "New", cluster.Version, cluster.Volume, note);
    }

    private static Row RowOfDeleted(KubeObject claim) =>
        new(claim.Labels[HostedCluster.Label], "Deleted", "", VolumeOf(claim), "created " + claim.Metadata.Text("creationTimestamp"));

    private sealed record Row(string Name, string Phase, string Version, string Volume, string Note);
}
