using k8s;
using k8s.Models;
using Kapell.Client.Queues;

namespace Kapell.Client.Models;

/// <summary>The logic of a controller. Each call gets a new instance from its own dependency injection scope.</summary>
public interface IKubeReconciler<T>
{
    /// <summary>
    /// Makes the cluster match one object. Called at the start and after changes of the object or of what it owns, never twice at once for
    /// one object, and not for objects that are being deleted. An exception becomes a Warning event, and the call is retried with back-off.
    /// </summary>
    /// <param name="resource">A copy from the controller's cache, which can lag behind the server.</param>
    /// <param name="cancellation">Cancelled when the host stops or the leadership is lost.</param>
    Task<ReconcileResult> ReconcileAsync(T resource, CancellationToken cancellation);
}

/// <summary>A reconciler that also cleans up. Each object gets the finalizer before its first reconciliation.</summary>
public interface IKubeFinalizer<T> : IKubeReconciler<T>
{
    /// <summary>The entry in <c>metadata.finalizers</c>, with a domain: <c>example.com/listing</c>. Read once, at the start.</summary>
    string Finalizer { get; }

    /// <summary>
    /// Removes what a deleted object left elsewhere. The object stays until a call succeeds, and the call may be repeated after that.
    /// </summary>
    Task FinalizeAsync(T resource, CancellationToken cancellation);
}

/// <summary>Records events about objects, for <c>kubectl describe</c>. Calls do not block, and delivery is best effort.</summary>
public interface IKubeEvents
{
    /// <summary>Records an event of type Normal. The reason is one word in UpperCamelCase.</summary>
    void Normal(IKubernetesObject<V1ObjectMeta> about, string reason, string message);

    /// <summary>Records an event of type Warning. The reason is one word in UpperCamelCase.</summary>
    void Warning(IKubernetesObject<V1ObjectMeta> about, string reason, string message);
}
