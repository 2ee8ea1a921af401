using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.Running;
using Kapell.Controllers.Shared;
using Kapell.Machinery;

namespace Kapell.Controllers.Volumes;

/// <summary>Keeps the protection finalizer on a VolumeAttributesClass until no volume or claim refers to it.</summary>
/// <remarks>Kubernetes: pkg/controller/volume/vacprotection</remarks>
internal sealed class AttributesClassProtection : IReconciler<ObjectKey>
{
    private const string Finalizer = "kubernetes.io/vac-protection";
    private static readonly GroupVersionResource Classes = new("storage.k8s.io", "v1", "volumeattributesclasses");
    private readonly ProtectionFinalizer _finalizer;
    private readonly Informer _classes;
    private readonly Informer[] _users;

    private AttributesClassProtection(ControllerContext context, WorkQueue<ObjectKey> queue)
    {
        _finalizer = new ProtectionFinalizer(context.ClientFor(Name), Classes, Finalizer);
        _classes = context.Informers.For(Classes);
        _classes.AddHandler(InformerHandler.ForAll(c => queue.Add(c.Key)));
        _users = [context.Informers.For(Resources.PersistentVolumes), context.Informers.For(Resources.PersistentVolumeClaims)];
        foreach (Informer users in _users)
        {
            // A changed volume or claim may have been the last reference to any terminating class, so recheck them all.
            users.AddHandler(InformerHandler.ForAll(_ =>
            {
                foreach (KubeObject c in _classes.Store.List().Where(static c => c.IsDeleting))
                {
                    queue.Add(c.Key);
                }
            }));
        }
    }

    public string Name => "volumeattributesclass-protection-controller";

    public static IController Create(ControllerContext context)
    {
        WorkQueue<ObjectKey> queue = context.Queue();
        AttributesClassProtection c = new(context, queue);
        return new QueueController<ObjectKey>(c, queue, 1, [c._classes, .. c._users], context.LogFor(c.Name));
    }

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        Task<bool> IsUsed() => Task.FromResult(_users.Any(users => users.Store.List().Any(u => Names(u).Contains(key.Name))));

        if (_classes.Get(key) is { } o)
        {
            await _finalizer.SyncAsync(o, IsUsed, cancellation);
        }

        return ReconcileResult.Done;
    }

    /// <summary>The class that a volume or claim asks for, the one that it has, and the one that it is being changed to.</summary>
    private static string[] Names(KubeObject user) =>
    [
        user.Spec.Text("volumeAttributesClassName"), user.Status.Text("currentVolumeAttributesClassName"),
        user.Status.Get("modifyVolumeStatus").Text("targetVolumeAttributesClassName"),
    ];
}
