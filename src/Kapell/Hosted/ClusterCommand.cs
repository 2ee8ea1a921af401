using System.Globalization;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Cli.Up;
using Kapell.Cli.Why;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Tenants;
using Kapell.Hosting;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;
using Kapell.Node.Images;
using Kapell.S3;
using Kapell.Story.Asking;

namespace Kapell.Cli.Hosted;

/// <summary><c>kapell cluster</c>: the flags of the commands for hosted clusters.</summary>
internal static class ClusterCommand
{
    /// <summary>Each verb with its number of names, and the flags that it takes beside those of the connection.</summary>
    private static readonly (string Verb, int Names, string Flags)[] Forms =
    [
        ("create", 1, OfNew), ("list", 0, "output"), ("kubeconfig", 1, "user role ttl"), ("rotate", 1, ""), ("sleep", 1, ""),
        ("invite", 1, "ttl"), ("fork", 2, OfNew + " at with-volumes hold-pods"), ("delete", 1, "purge abandon-volumes dry-run"),
        ("restore", 1, OfNew + " at volume from hold-pods"), ("manifest", 0, "image address domain"),
    ];

    private const string OfNew = "nodes node-kind sleep-after replicas memory";

    public static IReadOnlyList<string> Verbs { get; } = [.. Forms.Select(static f => f.Verb)];

    public static async Task<int> RunAsync(IReadOnlyList<string> args, TimeProvider time, TextWriter output)
    {
        if (args is ["run" or "seed", .., "--has-data=true" or "--has-data=false"] and ([_, _] or [_, PodTls.Flag, _]))
        {
            return await RunInPodAsync(args[0], args[^1].EndsWith("true", StringComparison.Ordinal), time, output);
        }

        if (Platform.IsLinux && args is [CopyPod.Verb] or [CopyPod.Verb, _])
        {
            return await new VolumeCopyCommand(time, output).RunAsync(args.ElementAtOrDefault(1));
        }

        FlagSet flags = new("kapell cluster " + string.Join('|', Verbs),
            "Clusters on request, as pods of a cluster that runs kapell up --hosting. These commands only edit objects of the kind "
                + "Cluster.\n"
                + "  create NAME        make one, and wait until it is ready\n"
                + "  list               the clusters of the namespace, and the volumes of deleted ones\n"
                + "  kubeconfig NAME    print its administrator's kubeconfig, or with --user a short-lived one\n"
                + "  rotate NAME        revoke all of its kubeconfigs\n"
                + "  invite NAME        print the command that a machine joins it with\n"
                + "  sleep NAME         stop its pod until the next connection\n"
                + "  fork FROM NAME     copy its objects into a new cluster with new keys and simulated nodes\n"
                + "  delete NAME        delete it; its volume, with data and backups, stays\n"
                + "  restore NAME       bring a deleted one back, with its keys and its spec\n"
                + "  manifest           print the objects that install hosting on any cluster");
        ClusterFlags kubeconfig = new(flags);
        FlagValue<string> space = flags.String("namespace", "", "The namespace; empty takes the kubeconfig's.");
        flags.Alias("n", "namespace");
        FlagValue<string> nodes = flags.String("nodes", "", "With create, fork and restore: a node group of this size, N or MIN:MAX.");
        FlagValue<string> kind = flags.Choice("node-kind", "simulated", ["simulated", "pods"],
            "With --nodes: pods are real nodes, and privileged pods of the managing cluster.");
        FlagValue<TimeSpan> sleep = flags.Duration("sleep-after", TimeSpan.FromMinutes(15),
            "With create, fork and restore: the time without a connection before it sleeps; 0 for never.");
        FlagValue<string> replicas = flags.Choice("replicas", "1", ["1", "3"],
            "With create, fork and restore: 3 survive the loss of a machine. A restore's default is that of its volume.");
        FlagValue<string> at = flags.String("at", "", $"With fork and restore: a past moment, {PastTime.Examples}.");
        FlagValue<string> volume = flags.String("volume", "", "With restore: the volume; empty takes the newest of that name.");
        FlagValue<bool> purge = flags.Bool("purge", false,
            "With delete: also delete all volumes of that name, with their backups and keys.");
        FlagValue<bool> abandon = flags.Bool("abandon-volumes", false, "With delete: give up the volumes of node pods that have no claim.");
        FlagValue<bool> dryRun = flags.Bool("dry-run", false, "With delete: only name what would be deleted.");
        FlagValue<bool> withVolumes = flags.Bool("with-volumes", false,
            "With fork: run the original's node pods and applications too, with copies of their volumes as they are now.");
        FlagValue<bool> hold = flags.Bool("hold-pods", false,
            "With fork or restore: start no node pod until you set spec.holdPods to false.");
        FlagValue<TimeSpan> life =
            flags.Duration("ttl", TimeSpan.FromHours(24), "With invite and --user: how long the result can be used.");
        FlagValue<string> user = flags.String("user", "", "With kubeconfig: the name of a person.");
        FlagValue<string> role = flags.Choice("role", "view", ["view", "edit", "admin", "cluster-admin", ClusterAccess.NoRole],
            "With --user: the ClusterRole in all namespaces; none leaves the rights to your own bindings.");
        FlagValue<string> memory = flags.String("memory", "", "With create, fork and restore: the ceiling, such as 4Gi.");
        FlagValue<string> from = flags.String("from", "",
            $"With restore: the URL of the cluster's bucket. Reads AWS's variables and {BackupSource.PhraseVariable}.");
        FlagValue<string> domain = flags.String("domain", "", "With manifest: a DNS domain whose wildcard record leads to the address.");
        FlagValue<string> image = flags.String("image", NodeImage.Reference, "With manifest: the image of kapell images build --node.");
        FlagValue<string> address = flags.String("address", "", "With manifest: where clients will reach the load balancer, HOST:PORT.");
        ReportFormat format = new(flags);
        flags.Examples.Add("kapell cluster create ci --nodes 1:10 && kapell cluster kubeconfig ci >ci.yaml");
        flags.Examples.Add("kapell cluster fork ci trial --at \"10 minutes ago\"");
        flags.Parse(args);
        if (flags.HelpWanted || flags.Arguments.Count == 0)
        {
            output.Write(VerbHelp.Of(flags, Forms.Select(static f => (f.Verb, f.Flags))));
            return flags.HelpWanted ? 0 : 2;
        }

        (string verb, string[] names) = (flags.Arguments[0], [.. flags.Arguments.Skip(1)]);
        Check(flags, verb, names);
        if (verb == "manifest")
        {
            int port = new Uri(HostingCommand.Read(address.Value, image.Value, domain.Value).Endpoint).Port;
            output.Write(HostingManifest.ForAnyCluster(image.Value, address.Value, port, domain.Value));
            return 0;
        }

        if (life.Value <= TimeSpan.Zero)
        {
            throw new FlagException("--ttl must be above 0");
        }

        JsonObject spec = [];
        if (flags.WasSet("sleep-after"))
        {
            spec["sleepAfterSeconds"] = (long)Math.Ceiling(sleep.Value.TotalSeconds);
        }

        if (hold.Value)
        {
            spec["holdPods"] = true;
            output.WriteLine("only node pods are held: a machine that has joined this cluster runs its pods");
        }

        if (memory.Value.Length > 0)
        {
            spec["memory"] = memory.Value;
        }

        if (flags.WasSet("replicas"))
        {
            spec["replicas"] = JsonNode.Parse(replicas.Value);
        }

        if (nodes.Value.Length > 0)
        {
            spec["nodeGroups"] = new JsonArray(GroupOf(nodes.Value, kind.Value));
        }

        DateTimeOffset? past = at.Value.Length > 0 ? PastTime.Parse(at.Value, time.GetUtcNow(), time.LocalTimeZone) : null;

        // Scripts written for releases without this flag must keep working.
        bool abandonsVolumes = flags.WasSet("abandon-volumes") ? abandon.Value : Console.IsInputRedirected;

        // The bucket is read first, while this process still trusts the system's CAs.
        BucketBackup? backup = from.Value.Length > 0 ? await BucketBackup.FindAsync(from.Value, past) : null;
        await ClusterQuestion.AskAsync(kubeconfig, "kapell-cluster",
            "kapell cluster list shows the clusters; kapell up --hosting installs their kind", time, client =>
        {
            ClusterNamespace clusters = new(client, space.Value.Length > 0 ? space.Value : client.Config.Namespace, time);
            if (verb is not ("list" or "kubeconfig" or "invite"))
            {
                ClusterFlags.Announce($"at {client.Config.Server.Authority}, namespace {clusters.Name}");
            }

            ClusterActions actions = new(clusters, time, output);
            ClusterAccess access = new(clusters, time, output);
            ClusterCopies copies = new(clusters, actions);
            return verb switch
            {
                "create" => actions.CreateAsync(names[0], spec),
                "list" => actions.ListAsync(format),
                "kubeconfig" when flags.WasSet("user") => access.IssueAsync(names[0], user.Value, role.Value, life.Value),
                "kubeconfig" => access.PrintKubeconfigAsync(names[0]),
                "rotate" => access.RotateAsync(names[0]),
                "invite" => access.InviteAsync(names[0], life.Value),
                "sleep" => actions.SleepAsync(names[0]),
                "fork" => copies.ForkAsync(names[0], names[1], spec, past, withVolumes.Value),
                "restore" when backup is not null => copies.RestoreAsync(names[0], backup, spec, past),
                "restore" => copies.RestoreAsync(names[0], volume.Value, spec, past),
                _ => new ClusterDeletion(clusters, output, dryRun.Value).DeleteAsync(names[0], purge.Value, abandonsVolumes),
            };
        });
        return 0;
    }

    private static void Check(FlagSet flags, string verb, string[] names)
    {
        if (Array.Find(Forms, f => f.Verb == verb) is not (not null, int count, string own))
        {
            throw new FlagException(
                $"unknown argument \"{verb}\": it is one of {string.Join(", ", Verbs)}")
            { Meant = Closest.To(verb, Verbs) };
        }

        if (names.Length != count)
        {
            throw new FlagException($"{verb} takes {CountedNoun.Of(count, "name")}");
        }

        if (Array.Find(names, static n => Names.IsDns1035Label(n).Count > 0) is { } wrong)
        {
            throw new FlagException($"\"{wrong}\" is no name of a cluster, which has lower-case letters, digits and dashes");
        }

        if (Forms.SelectMany(static f => f.Flags.Split(' ')).Except(own.Split(' ')).FirstOrDefault(flags.WasSet) is { } foreign)
        {
            throw new FlagException($"{verb} takes no --{foreign}");
        }

        if (verb == "kubeconfig" && !flags.WasSet("user") && (flags.WasSet("role") || flags.WasSet("ttl")))
        {
            throw new FlagException("--role and --ttl need --user");
        }

        if (flags.WasSet("from") && flags.WasSet("volume"))
        {
            throw new FlagException("--from and --volume exclude each other");
        }

        if (flags.WasSet("with-volumes") && flags.WasSet("nodes"))
        {
            throw new FlagException("--with-volumes takes the original's node groups, and so no --nodes");
        }

        if (flags.WasSet("node-kind") && !flags.WasSet("nodes"))
        {
            throw new FlagException("--node-kind needs --nodes");
        }
    }

    private static JsonObject GroupOf(string size, string kind)
    {
        int[] numbers = [.. size.Split(':')
            .Select(static n => int.TryParse(n, NumberStyles.None, CultureInfo.InvariantCulture, out int i) ? i : -1)];
        return numbers is [>= 0, ..] && numbers.Length <= 2 && numbers[^1] >= Math.Max(1, numbers[0])
            ? new JsonObject
            {
                ["name"] = "default",
                ["kind"] = kind == "pods" ? "Pods" : "Simulated",
                ["min"] = numbers[0],
                ["max"] = numbers[^1]
            }
            : throw new FlagException($"--nodes={size}: must be a number above 0, or two such as 0:3");
    }

    /// <summary>The two containers of a control plane's pod; see <see cref="ControlPlanePod"/>.</summary>
    private static async Task<int> RunInPodAsync(string verb, bool hasData, TimeProvider time, TextWriter output)
    {
        static string Variable(string name) => Environment.GetEnvironmentVariable(name) is { Length: > 0 } text ? text
            : throw new UpException($"the variable {name} is not set: only the pod of a Cluster runs this command",
                "kapell cluster create NAME");
        TenantSettings settings = new(TenantObjects.DataFolder, JsonElement.Parse(Variable(TenantObjects.SettingsVariable)), new TenantKeys(
            Variable(TenantKeys.CertificateName), Variable(TenantKeys.KeyName), Variable(TenantKeys.PhraseName),
            Variable(TenantKeys.TokenName), 0)
        { HasData = Environment.GetEnvironmentVariable(TenantKeys.HasDataName) == "true" })
        {
            Replica = int.Parse(Variable(TenantObjects.ReplicaVariable), CultureInfo.InvariantCulture),
            Address = Variable(TenantObjects.AddressVariable),
            OpenBucket = (place, secret, transport) => new S3Bucket(S3Settings.Collect(place, secret), time, _ => transport),
        };
        if (!settings.CallsOutside)
        {
            SystemRoots.Skip();
        }

        bool isDone = false;
        await Foreground.RunAsync(async stopping =>
        {
            if (verb == ControlPlanePod.ContainerName)
            {
                using TenantHost host = new(settings, time, output);
                await host.RunAsync(hasData, stopping);
            }
            else
            {
                string phrase = Environment.GetEnvironmentVariable(TenantKeys.SourcePhraseName) ?? "";
                await new TenantSeed(settings, time, output).RunAsync(TenantObjects.SourceFolder, phrase, stopping);
            }

            isDone = true;
        });
        return isDone ? 0 : 1;
    }
}
