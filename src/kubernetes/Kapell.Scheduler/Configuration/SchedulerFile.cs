using System.Text.Json.Nodes;
using Kapell.Client.Election;
using Kapell.Machinery;
using Kapell.Machinery.Settings;

namespace Kapell.Scheduler.Configuration;

/// <summary>
/// Reads a KubeSchedulerConfiguration. Every field either takes effect or is rejected. Fields that Kapell cannot vary are accepted with
/// upstream's default, so that files written by kube-scheduler work.
/// </summary>
internal static class SchedulerFile
{
    public const string ApiVersion = "kubescheduler.config.k8s.io/v1";

    /// <summary>The renew deadline must exceed the retry period by this factor.</summary>
    /// <remarks>Kubernetes: staging/src/k8s.io/client-go/tools/leaderelection/leaderelection.go JitterFactor</remarks>
    private const double RetriesMin = 1.2;

    /// <exception cref="SettingsException">The file is unreadable or invalid.</exception>
    public static SchedulerSettings Load(string path)
    {
        try
        {
            return Parse(SettingsDocument.ReadBytes(path, File.OpenRead), path);
        }
        catch (FormatException e)
        {
            throw new SettingsException("", e.Message, "give --config the path of a KubeSchedulerConfiguration");
        }
    }

    /// <summary>Reads YAML or JSON.</summary>
    public static SchedulerSettings Parse(ReadOnlySpan<byte> text, string source = "the file")
    {
        SettingsDocument document;
        JsonObject root;
        try
        {
            // The fields of a plugin's arguments depend on its name, so SettingsNode checks each field as it is read.
            document = SettingsDocument.Parse(source, text);
            root = document.Read(SettingsShape.Of("any"));
        }
        catch (FormatException e)
        {
            throw new SettingsException("", e.Message, "correct the YAML there");
        }

        try
        {
            return Read(new SettingsNode(KubeObject.From(root).Root, ""));
        }
        catch (SettingsException e)
        {
            throw new SettingsException(document.Where(e.Path), e.Problem, e.Next);
        }
    }

    private static SchedulerSettings Read(SettingsNode file)
    {
        file.Choice("apiVersion", "", ApiVersion);
        file.Choice("kind", "", "KubeSchedulerConfiguration");
        Fixed(file);
        int percentage = file.Int("percentageOfNodesToScore", 0, 0, 100);
        int initial = file.Int("podInitialBackoffSeconds", 1, 1, int.MaxValue),
            max = file.Int("podMaxBackoffSeconds", Math.Max(initial, 10), 1, int.MaxValue);
        if (max < initial)
        {
            throw file.Wrong("podMaxBackoffSeconds", "is less than podInitialBackoffSeconds", "make it at least as long");
        }

        SettingsNode? election = file.Object("leaderElection");
        SchedulerSettings settings = new()
        {
            Profiles = Profiles(file, percentage), BackoffInitial = TimeSpan.FromSeconds(initial), BackoffMax = TimeSpan.FromSeconds(max),
            Elects = election?.Bool("leaderElect", absent: true) ?? true, Election = Election(election),
            Extenders = ExtenderReader.Read(file),
        };
        settings = file.Object("clientConnection") is { } connection ? Connection(settings, connection) : settings;
        file.End();
        return settings;
    }

    private static void Fixed(SettingsNode file)
    {
        file.Bool("enableProfiling", absent: true); // accepted without effect: no pprof endpoint is served
        file.Bool("enableContentionProfiling", absent: true);
        if (file.Int("parallelism", 16, 1, int.MaxValue) != 16)
        {
            throw file.Wrong("parallelism", "cannot be chosen: one thread places all pods", "remove the line");
        }

        // Caches always start only once this scheduler leads, as with true. False is accepted because it is upstream's default.
        file.Bool("delayCacheUntilActive", absent: false);
    }

    private static List<ProfileSettings> Profiles(SettingsNode file, int percentage)
    {
        List<ProfileSettings> profiles = [];
        foreach ((SettingsNode node, int i) in file.Objects("profiles").Select(static (n, i) => (n, i)))
        {
            string name = node.Text("schedulerName", "default-scheduler");
            if (name.Length == 0 || profiles.Exists(p => p.SchedulerName == name))
            {
                throw node.Wrong("schedulerName", name.Length == 0 ? "is empty" : $"another profile has the name {name}",
                    "give each profile a name of its own");
            }

            profiles.Add(new ProfileSettings(
                name, new PluginSwitches(node.Object("plugins"), $"profiles[{i}]"), PluginArgumentsReader.Read(node),
                node.Int("percentageOfNodesToScore", percentage, 0, 100)));
            node.End();
        }

        return profiles.Count > 0 ? profiles : [ProfileSettings.Default("default-scheduler") with { Percentage = percentage }];
    }

    private static LeaderElectionOptions Election(SettingsNode? node)
    {
        LeaderElectionOptions election = new() { Name = "kube-scheduler", Identity = "" };
        if (node is null)
        {
            return election;
        }

        node.Choice("resourceLock", "leases", "leases");
        election = election with
        {
            Name = node.Text("resourceName", election.Name), Namespace = node.Text("resourceNamespace", election.Namespace),
            LeaseDuration = node.Duration("leaseDuration", election.LeaseDuration),
            RenewDeadline = node.Duration("renewDeadline", election.RenewDeadline),
            RetryPeriod = node.Duration("retryPeriod", election.RetryPeriod),
        };
        node.End();
        return election.LeaseDuration <= election.RenewDeadline
            ? throw node.Wrong("leaseDuration", "is not longer than renewDeadline", "make it longer")
            : election.RenewDeadline <= election.RetryPeriod * RetriesMin
            ? throw node.Wrong("renewDeadline", "leaves no time to try again", "make it longer than retryPeriod")
            : election;
    }

    private static SchedulerSettings Connection(SchedulerSettings settings, SettingsNode node)
    {
        // Kapell always talks JSON to the API server. Protobuf is accepted here because it is upstream's default.
        node.Choice("acceptContentTypes", "", "", "application/json");
        node.Choice("contentType", "application/json", "application/json", "application/vnd.kubernetes.protobuf");
        settings = settings with
        {
            Kubeconfig = node.Text("kubeconfig"), Qps = Math.Max(0, node.Number("qps", 0)), Burst = node.Int("burst", 100, 1, int.MaxValue),
        };
        node.End();
        return settings;
    }
}
