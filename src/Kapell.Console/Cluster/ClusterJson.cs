using System.Text.Json.Serialization;
using Kapell.Story.Diagnosis;

namespace Kapell.WebConsole.Cluster;

/// <summary>Answer of the view Why.</summary>
internal sealed record WhyView(string Kind, string Namespace, string Name, Finding Finding, IReadOnlyList<WriteView> Writes,
    DateTimeOffset? Begin);

/// <summary>Answer of the view Changes, newest first.</summary>
/// <param name="Quiet">Objects with nothing but another status.</param>
/// <param name="IsCut">More objects have changed; these are the newest.</param>
internal sealed record ChangesView(IReadOnlyList<WriteView> Writes, int Quiet, DateTimeOffset? Begin, bool IsCut);

/// <summary>Nodes of which the scheduler says the same.</summary>
/// <param name="Reason">Why it refuses them; empty when they fit.</param>
/// <param name="Names">The first few.</param>
internal sealed record VerdictView(string Reason, int Count, IReadOnlyList<string> Names);

/// <summary>Answer of the view Path.</summary>
/// <param name="Requests">Recent writes of people, newest first: each is the beginning of a path.</param>
/// <param name="Steps">The path, in the order of revisions.</param>
/// <param name="More">How many later steps are left out.</param>
internal sealed record PathView(IReadOnlyList<WriteView> Requests, IReadOnlyList<WriteView> Steps, int More);

/// <summary>Something that does not work.</summary>
internal sealed record IllView(string Kind, string Namespace, string Name, string Reason, DateTimeOffset? Since);

/// <summary>The cluster in a few numbers.</summary>
/// <param name="Pods">By phase.</param>
/// <param name="Ill">The newest ones.</param>
internal sealed record OverviewView(int Nodes, int NodesReady, IReadOnlyDictionary<string, int> Pods, int IllCount,
    IReadOnlyList<IllView> Ill);

/// <summary>Who holds a lease.</summary>
/// <param name="Renewed">When the holder last said that it lives.</param>
internal sealed record LeaderView(string Name, string Holder, DateTimeOffset? Since, DateTimeOffset? Renewed, long Seconds, long Changes);

/// <summary>Written without reflection.</summary>
[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase, UseStringEnumConverter = true)]
[JsonSerializable(typeof(WhyView))]
[JsonSerializable(typeof(ChangesView))]
[JsonSerializable(typeof(PathView))]
[JsonSerializable(typeof(IReadOnlyList<VerdictView>))]
[JsonSerializable(typeof(string))]
[JsonSerializable(typeof(IReadOnlyList<string>))]
[JsonSerializable(typeof(OverviewView))]
[JsonSerializable(typeof(IReadOnlyList<LeaderView>))]
[JsonSerializable(typeof(IReadOnlyList<NodeAnswer>))]
internal sealed partial class ClusterJson : JsonSerializerContext;
