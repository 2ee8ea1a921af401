using Kapell.ApiServer.Subresources;
using Microsoft.Extensions.Logging;

namespace Kapell.ApiServer.Http;

/// <summary>The store, clock, logs and settings that all parts of the API server share.</summary>
public sealed record ServerContext
{
    public required ServerOptions Options { get; init; }

    public required IObjectStore Store { get; init; }

    public required ResourceSet Resources { get; init; }

    /// <summary>All that is served now, custom resources too.</summary>
    public required Func<ResourceSet> Served { get; init; }

    public required TimeProvider Time { get; init; }

    /// <summary>Seeds a <see cref="Base.Prng"/> per component; not for secrets.</summary>
    public required ulong Seed { get; init; }

    public required ILoggerFactory Logs { get; init; }

    /// <summary>The way to kubelets, pods and services.</summary>
    public required IBackendNetwork Network { get; init; }

    /// <summary>Null: the server has no metrics.</summary>
    internal ServerMeter? Meter { get; init; }
}
