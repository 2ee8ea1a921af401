using Kapell.Client;
using Kapell.Machinery;
using Kapell.Story.Watching;

namespace Kapell.Story.Asking;

/// <summary>A kind that a query can name. The kinds in <see cref="All"/> need no discovery.</summary>
/// <param name="Words">The accepted names and abbreviations. The first is used in output.</param>
internal sealed record KnownKind(GroupVersionResource Resource, bool IsNamespaced, params string[] Words)
{
    public static readonly KnownKind Pod = new(Resources.Pods, true, "pod", "pods", "po");
    public static readonly KnownKind Service = new(Resources.Services, true, "service", "services", "svc");
    public static readonly KnownKind Claim = new(Resources.PersistentVolumeClaims, true, "persistentvolumeclaim", "persistentvolumeclaims",
        "pvc", "claim");
    public static readonly KnownKind Node = new(Resources.Nodes, false, "node", "nodes", "no");

    public static IReadOnlyList<KnownKind> All { get; } =
    [
        Pod, new(Resources.Deployments, true, "deployment", "deployments", "deploy"), Service, Claim, Node,
        new(Resources.StatefulSets, true, "statefulset", "statefulsets", "sts"),
        new(Resources.DaemonSets, true, "daemonset", "daemonsets", "ds"),
        new(Resources.ReplicaSets, true, "replicaset", "replicasets", "rs"),
        new(Resources.Jobs, true, "job", "jobs"),
    ];

    /// <summary>The pseudo-kind for the store's membership, which exists only in the history.</summary>
    public static readonly KnownKind Store = new(StoreWatcher.Resource.Resource, false, "store", "stores");

    /// <summary>Resolves a name to a common kind, or else through API discovery. Returns null if it is unknown.</summary>
    /// <param name="word">Kind, plural or short name in any case, optionally with its group: <c>widgets.example.com</c>.</param>
    public static async Task<KnownKind?> FindAsync(KubeClient client, string word, CancellationToken cancellation) =>
        All.FirstOrDefault(k => k.IsCalled(word))
            ?? (await WatchedResource.FindAsync(client, cancellation)).Resources
                .Select(static r => new KnownKind(r.Resource, r.IsNamespaced,
                    [r.Kind.ToLowerInvariant(), r.Resource.Resource, .. r.ShortNames]))
                .Append(Store).FirstOrDefault(k => k.IsCalled(word));

    private bool IsCalled(string word)
    {
        string[] parts = word.Split('.', 2);
        return Words.Contains(parts[0], StringComparer.OrdinalIgnoreCase)
            && (parts.Length == 1 || parts[1] == Resource.Group || parts[1] == $"{Resource.Version}.{Resource.Group}".TrimEnd('.'));
    }
}
