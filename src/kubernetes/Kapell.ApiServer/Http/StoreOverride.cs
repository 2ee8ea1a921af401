using Kapell.Machinery;

namespace Kapell.ApiServer.Http;

/// <summary>One item of <c>--etcd-servers-overrides</c>: a built-in resource, and the URLs of the store that keeps it.</summary>
internal sealed record StoreOverride(GroupResource Resource, IReadOnlyList<string> Servers);
