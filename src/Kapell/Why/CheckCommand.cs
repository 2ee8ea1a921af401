using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Cluster.Moving;
using Kapell.Machinery;
using Kapell.Traffic.Annotations;

namespace Kapell.Cli.Why;

/// <summary><c>kapell check</c>: lists what would behave differently here. The exit code is 1 if there is something.</summary>
internal static class CheckCommand
{
    public static async Task<int> RunAsync(IReadOnlyList<string> args, TimeProvider time, TextWriter output, CancellationToken stopping)
    {
        FlagSet flags = new("kapell check",
            "Lists what in manifests, or in a running cluster of any make, would behave differently here: ingress classes, annotations, "
                + "storage classes, missing kinds, what add-ons need. It only reads. The exit code is 1 if it finds something.");
        ClusterFlags cluster = new(flags);
        FlagValue<IReadOnlyList<string>> classes =
            flags.List("ingress-class", [], "The value that kapell up will get for this flag.", IngressClasses.FaultOf);
        FlagValue<string> space = flags.String("namespace", "default", "The namespace of objects in files that name none. Short: -n.");
        flags.Alias("n", "namespace");
        ReportFormat format = new(flags);
        flags.Examples.Add("kapell check --ingress-class nginx manifests/");
        flags.Examples.Add("helm template shop ./chart | kapell check /dev/stdin");
        flags.Examples.Add("kapell check --context old-cluster");
        flags.Parse(args);
        if (flags.HelpWanted)
        {
            output.Write(flags.Help());
            return 0;
        }

        bool hasFiles = flags.Arguments.Count > 0;
        if (hasFiles == cluster.IsGiven)
        {
            throw new FlagException("name either files and folders, or a cluster with --context or --kubeconfig");
        }

        List<string> unreadable = [];
        List<KubeObject> others = [];
        List<KubeObject> objects = MovingObjects.OfFiles(flags.Arguments, space.Value, unreadable, others);
        if (!hasFiles)
        {
            await ClusterQuestion.AskAsync(cluster, "kapell-check", "export the objects, and check the files", time,
                async client => objects = await MovingObjects.OfClusterAsync(client, classes.Value, stopping));
        }

        KubeObject? Secret(ObjectKey key) => objects.Find(o => o.Kind == "Secret" && o.Key == key);
        (string Subject, string Message)[] rows =
        [
            .. unreadable.Select(static message => ("not checked", message)),
            .. new MoveCheck(objects, classes.Value) { OtherFiles = others }.Run(Secret)
                .Select(static f => ($"{f.Object.Kind} {f.Object.Key}", f.Message)),
        ];
        format.Print(output, rows, static row => $"{row.Subject}: {row.Message}",
            static row => new JsonObject { ["object"] = row.Subject, ["message"] = row.Message });
        if (!format.IsJson)
        {
            output.WriteLine($"{CountedNoun.Of(rows.Length, "difference")} in {CountedNoun.Of(objects.Count, "object")}");
        }

        return rows.Length == 0 ? 0 : 1;
    }
}
