using System.Text.Json.Nodes;
using Kapell.Controllers.Shared;
using Kapell.Machinery;

namespace Kapell.Controllers.GarbageCollection;

/// <summary>The type, key and UID of an object, which suffice to fetch it from the API server.</summary>
internal readonly record struct ObjectIdentity(string ApiVersion, string Kind, ObjectKey Key, string Uid)
{
    public string Group => ApiVersion.Contains('/', StringComparison.Ordinal)
        ? ApiVersion[..ApiVersion.IndexOf('/', StringComparison.Ordinal)] : "";

    /// <summary>Builds a minimal object to record an event on.</summary>
    public KubeObject ToObject() => KubeObject.From(new JsonObject
    {
        ["apiVersion"] = ApiVersion, ["kind"] = Kind,
        ["metadata"] = new JsonObject { ["name"] = Key.Name, ["namespace"] = Key.Namespace, ["uid"] = Uid },
    });
}

/// <summary>A snapshot of one node of the ownership graph.</summary>
internal sealed record NodeState(
    ObjectIdentity Identity, IReadOnlyList<OwnerReference> Owners, IReadOnlyList<ObjectIdentity> Dependents,
    bool IsVirtual, bool IsBeingDeleted, bool IsDeletingDependents, bool WasDeleted);

/// <summary>The work that results from a graph update: UIDs to check for deletion, and UIDs whose dependents must be orphaned.</summary>
internal sealed class GraphWork
{
    public HashSet<string> Delete { get; } = new(StringComparer.Ordinal);

    public HashSet<string> Orphan { get; } = new(StringComparer.Ordinal);

    /// <summary>Objects that name an owner in another namespace, with that owner.</summary>
    public List<(ObjectIdentity Child, ObjectIdentity Owner)> Misplaced { get; } = [];
}

/// <summary>
/// The graph of owners and dependents by UID. A pure state machine: events go in and work comes out. An owner that has not been observed is
/// a virtual node until it is observed or confirmed absent.
/// </summary>
/// <remarks>Kubernetes: pkg/controller/garbagecollector/graph_builder.go</remarks>
internal sealed class OwnerGraph
{
    public const string OrphanFinalizer = "orphan";
    public const string ForegroundFinalizer = "foregroundDeletion";
    private const int OwnersQueuedMax = 16;

    private readonly Dictionary<string, Node> _nodes = new(StringComparer.Ordinal);

    public int Count => _nodes.Count;

    /// <param name="type">The object's real type, if it came as PartialObjectMetadata.</param>
    public GraphWork Seen(KubeObject o, Func<OwnerReference, string, ObjectKey> ownerKey, (string ApiVersion, string Kind)? type = null)
    {
        GraphWork work = new();
        ObjectIdentity identity = new(type?.ApiVersion ?? o.ApiVersion, type?.Kind ?? o.Kind, o.Key, o.Uid);
        OwnerReference[] owners = [.. Owners.Of(o).DistinctBy(r => r.Uid)];
        if (!_nodes.TryGetValue(o.Uid, out Node? node))
        {
            node = new Node(identity);
            _nodes.Add(o.Uid, node);
        }
        else if (node.IsVirtual && node.Identity != identity)
        {
            // The owner reference had the wrong kind, name or namespace, so the dependents must be checked again.
            work.Delete.UnionWith(node.Dependents);
            work.Misplaced.AddRange(
                node.Dependents.Select(d => (_nodes[d].Identity, identity)).Where(static p => IsElsewhere(p.Item1, p.identity)));
        }

        node.Identity = identity;
        node.IsVirtual = false;
        node.WasDeleted = false;
        SetOwners(node, owners, ownerKey, work);
        bool wasDeletingDependents = node.IsDeletingDependents;
        node.IsBeingDeleted = o.IsDeleting;
        string[] finalizers = [.. o.Metadata.Items("finalizers").Select(f => f.GetString() ?? "")];
        if (o.IsDeleting && finalizers.Contains(OrphanFinalizer))
        {
            work.Orphan.Add(o.Uid);
        }

        if (o.IsDeleting && finalizers.Contains(ForegroundFinalizer))
        {
            node.IsDeletingDependents = true;
            work.Delete.Add(o.Uid);
            if (!wasDeletingDependents)
            {
                work.Delete.UnionWith(node.Dependents);
            }
        }

        return work;
    }

    /// <summary>Records that an object was deleted or never existed.</summary>
    /// <param name="wasDeleted">True if a watch reported the deletion; false if the object merely cannot be found.</param>
    public GraphWork Gone(string uid, bool wasDeleted = false)
    {
        GraphWork work = new();
        if (!_nodes.TryGetValue(uid, out Node? node))
        {
            return work;
        }

        foreach (OwnerReference r in node.Owners)
        {
            if (_nodes.TryGetValue(r.Uid, out Node? owner))
            {
                owner.Dependents.Remove(uid);
                if (owner.IsDeletingDependents)
                {
                    work.Delete.Add(r.Uid);
                }

                DropIfUnused(owner);
            }
        }

        work.Delete.UnionWith(node.Dependents);
        if (node.Dependents.Count == 0)
        {
            _nodes.Remove(uid);
        }
        else
        {
            // Dependents still refer to this owner, so it remains as a virtual node until they are deleted or changed.
            node.IsVirtual = true;
            node.WasDeleted |= wasDeleted;
            node.IsBeingDeleted = false;
            node.IsDeletingDependents = false;
            node.Owners = [];
        }

        return work;
    }

    public NodeState? Get(string uid) => !_nodes.TryGetValue(uid, out Node? n) ? null : new NodeState(
        n.Identity, n.Owners, [.. n.Dependents.Select(d => _nodes[d].Identity)], n.IsVirtual, n.IsBeingDeleted, n.IsDeletingDependents,
        n.WasDeleted);

    /// <summary>Returns the dependents that block the foreground deletion of this owner.</summary>
    public IReadOnlyList<string> Blocking(string uid) => !_nodes.TryGetValue(uid, out Node? n) ? []
        : [.. n.Dependents.Where(d => _nodes[d].Owners.Any(r => r.Uid == uid && r.BlockOwnerDeletion))];

    private void SetOwners(Node node, OwnerReference[] owners, Func<OwnerReference, string, ObjectKey> ownerKey, GraphWork work)
    {
        Dictionary<string, OwnerReference> byUid = owners.ToDictionary(static r => r.Uid, StringComparer.Ordinal);
        foreach (OwnerReference was in node.Owners)
        {
            OwnerReference now = byUid.GetValueOrDefault(was.Uid);
            bool removed = now.Uid is null;
            if (_nodes.TryGetValue(was.Uid, out Node? owner))
            {
                if (removed)
                {
                    owner.Dependents.Remove(node.Identity.Uid);
                }

                // A dependent that stops blocking may let its owner's foreground deletion finish.
                // Kubernetes: pkg/controller/garbagecollector/graph_builder.go addUnblockedOwnersToDeleteQueue
                if (was.BlockOwnerDeletion && (removed || !now.BlockOwnerDeletion) && owner.IsDeletingDependents)
                {
                    work.Delete.Add(was.Uid);
                }

                if (removed)
                {
                    DropIfUnused(owner);
                }
            }
        }

        foreach (OwnerReference r in owners)
        {
            // Thousands of unknown owners would fill the queue. A check of their dependent reads them all, with one worker.
            string suspect = owners.Length > OwnersQueuedMax ? node.Identity.Uid : r.Uid;
            if (!_nodes.TryGetValue(r.Uid, out Node? owner))
            {
                owner = new Node(new ObjectIdentity(r.ApiVersion, r.Kind, ownerKey(r, node.Identity.Key.Namespace),
                    r.Uid)) { IsVirtual = true };
                _nodes.Add(r.Uid, owner);
                work.Delete.Add(suspect);
            }

            if (owner.Dependents.Add(node.Identity.Uid))
            {
                if (owner.IsDeletingDependents)
                {
                    work.Delete.Add(node.Identity.Uid);
                }
                else if (owner.IsVirtual)
                {
                    // The owner may have been deleted just before this dependent was created: check it again.
                    work.Delete.Add(suspect);
                }
                else if (IsElsewhere(node.Identity, owner.Identity))
                {
                    work.Misplaced.Add((node.Identity, owner.Identity));
                    work.Delete.Add(node.Identity.Uid);
                }
                else if (owner.Identity.Kind != r.Kind || owner.Identity.Key.Name != r.Name || owner.Identity.ApiVersion != r.ApiVersion)
                {
                    // The reference's kind, name or version does not match the object with that UID: the worker's live check decides.
                    work.Delete.Add(node.Identity.Uid);
                }
            }
        }

        node.Owners = owners;
    }

    /// <summary>True if the owner is in another namespace. A cluster-scoped owner is valid in every namespace.</summary>
    private static bool IsElsewhere(ObjectIdentity child, ObjectIdentity owner) =>
        owner.Key.Namespace.Length > 0 && owner.Key.Namespace != child.Key.Namespace;

    private void DropIfUnused(Node node)
    {
        if (node.IsVirtual && node.Dependents.Count == 0)
        {
            _nodes.Remove(node.Identity.Uid);
        }
    }

    private sealed class Node(ObjectIdentity identity)
    {
        public ObjectIdentity Identity { get; set; } = identity;

        public OwnerReference[] Owners { get; set; } = [];

        public HashSet<string> Dependents { get; } = new(StringComparer.Ordinal);

        public bool IsVirtual { get; set; }

        public bool WasDeleted { get; set; }

        public bool IsBeingDeleted { get; set; }

        public bool IsDeletingDependents { get; set; }
    }
}
