using Kapell.Etcd.Extensions;
using Kapell.Testing;
using Microsoft.Extensions.Logging;

namespace Kapell.Aspire.Hosting;

/// <summary>A single-member etcd in the AppHost's process. Its connection string is <c>Endpoints=http://127.0.0.1:PORT</c>.</summary>
public sealed class EtcdResource : InProcessResource
{
    internal EtcdResource(string name)
        : base(name)
    {
    }

    internal override async Task<StartedResource> StartAsync(ILoggerFactory logs, CancellationToken cancellation)
    {
        TestStore store = await TestStore.StartAsync(new TestStoreOptions { Logs = logs }, cancellation).ConfigureAwait(false);
        return new StartedResource(store.ConnectionString, store.Endpoint, new EtcdHealthCheck(store.Client), store);
    }
}
