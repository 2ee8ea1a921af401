using Aspire.Hosting.ApplicationModel;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Logging;

namespace Kapell.Aspire.Hosting;

/// <summary>An Aspire resource that runs inside the AppHost's process, and begins empty at each run.</summary>
public abstract class InProcessResource : Resource, IResourceWithConnectionString, IResourceWithWaitSupport
{
    private protected InProcessResource(string name)
        : base(name) => ConnectionString = new LateValue(name);

    /// <summary>The connection string. Resolving it waits until the resource has started.</summary>
    public ReferenceExpression ConnectionStringExpression => ReferenceExpression.Create($"{ConnectionString}");

    internal LateValue ConnectionString { get; }

    internal abstract Task<StartedResource> StartAsync(ILoggerFactory logs, CancellationToken cancellation);

    /// <summary>A connection string that resolves once the resource has started and knows its ports.</summary>
    internal sealed class LateValue(string resource) : IValueProvider, IManifestExpressionProvider
    {
        public TaskCompletionSource<string> Source { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public string ValueExpression => $"{{{resource}.connectionString}}";

        public async ValueTask<string?> GetValueAsync(CancellationToken cancellationToken = default) =>
            await Source.Task.WaitAsync(cancellationToken).ConfigureAwait(false);
    }
}

/// <summary>The connection string, URL and health check of a running cluster or store.</summary>
internal sealed record StartedResource(string ConnectionString, string Url, IHealthCheck Health, IAsyncDisposable Instance);
