using Kapell.Machinery;

namespace Kapell.Client.Operators;

/// <summary>The clean-up that must succeed before a deleted object disappears.</summary>
/// <param name="Name">The entry in <c>metadata.finalizers</c>, with a domain: <c>example.com/listing</c>.</param>
/// <param name="CleanUp">Removes what the object left elsewhere. It is retried if it throws, and may run again after a success.</param>
public sealed record Finalizer(string Name, Func<KubeObject, CancellationToken, Task> CleanUp);
