using System.Text.Json;
using Kapell.Scheduler.Framework;
using Kapell.Scheduler.Plugins.NodeResources;

namespace Kapell.Scheduler.Configuration;

/// <summary>Reads and validates a profile's <c>pluginConfig</c>.</summary>
/// <remarks>Kubernetes: pkg/scheduler/apis/config/validation/validation_pluginargs.go</remarks>
internal static class PluginArgumentsReader
{
    private const int WeightMax = 100;
    private const int ShapeScoreMax = 10;

    public static PluginArguments Read(SettingsNode profile)
    {
        PluginArguments arguments = new();
        HashSet<string> seen = new(StringComparer.Ordinal);
        foreach (SettingsNode item in profile.Objects("pluginConfig"))
        {
            string name = item.Text("name");
            if (!seen.Add(name))
            {
                throw item.Wrong("name", $"{name} is listed twice", "join the two items");
            }

            if (item.Object("args") is { } args)
            {
                args.Choice("apiVersion", SchedulerFile.ApiVersion, SchedulerFile.ApiVersion);
                args.Choice("kind", name + "Args", name + "Args");
                arguments = Read(arguments, item, name, args);
                args.End();
            }

            item.End();
        }

        return arguments;
    }

    private static PluginArguments Read(PluginArguments known, SettingsNode item, string plugin, SettingsNode args) => plugin switch
    {
        "NodeResourcesFit" => known with
        {
            IgnoredResources = new HashSet<string>(args.Texts("ignoredResources").Concat(Groups(args)), StringComparer.Ordinal),
            Fit = args.Object("scoringStrategy") is { } strategy ? Strategy(strategy) : known.Fit,
        },
        "NodeResourcesBalancedAllocation" =>
            known with { BalancedResources = args.Has("resources") ? [.. Resources(args, 1).Select(static r => r.Name)]
                : known.BalancedResources },
        "NodeAffinity" => known with { AddedAffinity = Affinity(args) },
        "InterPodAffinity" => known with
        {
            HardPodAffinityWeight = args.Int("hardPodAffinityWeight", 1, 0, WeightMax),
            IgnorePreferredTermsOfExistingPods = args.Bool("ignorePreferredTermsOfExistingPods", absent: false),
        },
        "PodTopologySpread" => known with { SpreadConstraints = Spread(args) },
        "VolumeBinding" when args.Objects("shape").Count > 0 =>
            throw args.Wrong("shape", "cannot be chosen: nodes are not scored by their free storage", "remove the points"),
        "VolumeBinding" => known with { VolumeBindTimeout = TimeSpan.FromSeconds(args.Int("bindTimeoutSeconds", 600, 0, int.MaxValue)) },
        "DynamicResources" => known with
        {
            DeviceFilterTimeout = args.Duration("filterTimeout", known.DeviceFilterTimeout, allowsNone: true),
            DeviceBindingTimeout = args.Duration("bindingTimeout", known.DeviceBindingTimeout),
        },
        "DefaultPreemption" => known with { Preemption = Preemption(args) },
        _ => throw item.Wrong("name",
            KnownPlugin.Find(plugin) is null ? $"there is no plugin \"{plugin}\"" : $"{plugin} takes no arguments", "remove this item"),
    };

    private static IEnumerable<string> Groups(SettingsNode args)
    {
        IReadOnlyList<string> groups = args.Texts("ignoredResourceGroups");
        return groups.All(static g => !g.Contains('/', StringComparison.Ordinal)) ? groups
            : throw args.Wrong("ignoredResourceGroups", "a group has no slash",
                "write only what stands before the slash, such as example.com");
    }

    private static ScoringStrategy Strategy(SettingsNode node)
    {
        ScoringKind kind = Enum.Parse<ScoringKind>(node.Choice("type", nameof(ScoringKind.LeastAllocated), Enum.GetNames<ScoringKind>()));
        IReadOnlyList<(string, long)> resources = node.Has("resources") ? Resources(node, WeightMax) : ScoringStrategy.Default.Resources;
        SettingsNode? ratio = node.Object("requestedToCapacityRatio");
        if (ratio is null != (kind != ScoringKind.RequestedToCapacityRatio))
        {
            throw node.Wrong("requestedToCapacityRatio", "goes together with type RequestedToCapacityRatio, and only with that",
                "set both or none");
        }

        IReadOnlyList<ShapePoint> shape = ratio is null ? [] : Shape(ratio);
        node.End();
        return new ScoringStrategy(kind, resources, shape);
    }

    private static List<ShapePoint> Shape(SettingsNode ratio)
    {
        List<ShapePoint> points = [];
        foreach (SettingsNode item in ratio.Objects("shape"))
        {
            long utilization = item.Int("utilization", 0, 0, 100);
            if (points.Count > 0 && points[^1].Utilization >= utilization)
            {
                throw item.Wrong("utilization", "is not more than that of the point before", "sort the points by utilization");
            }

            points.Add(new ShapePoint(utilization, item.Int("score", 0, 0, ShapeScoreMax) * IScorePlugin.ScoreMax / ShapeScoreMax));
            item.End();
        }

        ratio.End();
        return points.Count > 0 ? points : throw ratio.Wrong("shape", "has no points", "give at least one utilization with its score");
    }

    private static List<(string Name, long Weight)> Resources(SettingsNode holder, int weightMax)
    {
        List<(string Name, long Weight)> resources = [];
        foreach (SettingsNode item in holder.Objects("resources"))
        {
            string name = item.Text("name");
            if (name.Length == 0 || resources.Exists(r => r.Name == name))
            {
                throw item.Wrong("name", "is empty or is listed twice", "name each resource once");
            }

            resources.Add((name, item.Int("weight", 1, 1, weightMax)));
            item.End();
        }

        return resources;
    }

    private static JsonElement Affinity(SettingsNode args)
    {
        JsonElement whole = args.Raw("addedAffinity");
        if (args.Object("addedAffinity") is { } added)
        {
            const string Required = "requiredDuringSchedulingIgnoredDuringExecution";
            if (added.Object(Required) is { } required)
            {
                required.Objects("nodeSelectorTerms").ToList().ForEach(Term);
                required.End();
            }

            foreach (SettingsNode preferred in added.Objects("preferredDuringSchedulingIgnoredDuringExecution"))
            {
                preferred.Int("weight", 0, 1, WeightMax);
                Term(preferred.Object("preference") ?? throw preferred.Wrong("preference", "is missing", "say which nodes are preferred"));
                preferred.End();
            }

            added.End();
        }

        return whole;
    }

    private static void Term(SettingsNode term)
    {
        foreach (SettingsNode rule in term.Objects("matchExpressions").Concat(term.Objects("matchFields")))
        {
            rule.Text("key");
            rule.Choice("operator", "", "In", "NotIn", "Exists", "DoesNotExist", "Gt", "Lt");
            rule.Texts("values");
            rule.End();
        }

        term.End();
    }

    private static List<JsonElement>? Spread(SettingsNode args)
    {
        bool isSystem = args.Choice("defaultingType", "System", "List", "System") == "System";
        List<JsonElement> constraints = [];
        HashSet<(string, string)> seen = [];
        foreach ((SettingsNode item,
            JsonElement raw) in args.Objects("defaultConstraints")
                .Zip(args.Raw("defaultConstraints") is { ValueKind: JsonValueKind.Array } list ? list.EnumerateArray() : []))
        {
            item.Int("maxSkew", 0, 1, int.MaxValue);
            item.Int("minDomains", 1, 1, int.MaxValue);
            item.Choice("nodeAffinityPolicy", "Honor", "Honor", "Ignore");
            item.Choice("nodeTaintsPolicy", "Ignore", "Honor", "Ignore");
            string key = item.Text("topologyKey");
            if (!item.Has("maxSkew") || key.Length == 0)
            {
                throw item.Wrong(key.Length == 0 ? "topologyKey" : "maxSkew", "is missing",
                    "give maxSkew, topologyKey and whenUnsatisfiable");
            }

            if (!seen.Add((key, item.Choice("whenUnsatisfiable", "", "DoNotSchedule", "ScheduleAnyway"))))
            {
                throw item.Wrong("topologyKey", $"there is such a constraint for {key} already", "remove one of the two");
            }

            item.End();
            constraints.Add(raw);
        }

        return !isSystem ? constraints
            : constraints.Count == 0 ? null
            : throw args.Wrong("defaultingType", "System has constraints of its own", "set it to List, or remove defaultConstraints");
    }

    private static Preemption Preemption(SettingsNode args)
    {
        Preemption preemption = new(args.Int("minCandidateNodesPercentage", 10, 0, 100),
            args.Int("minCandidateNodesAbsolute", 100, 0, int.MaxValue));
        return preemption.Percentage + preemption.NodesMin > 0 ? preemption
            : throw args.Wrong("minCandidateNodesPercentage", "is 0, and so is minCandidateNodesAbsolute",
                "set one of them to more than 0");
    }
}
