using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Subresources;
using Microsoft.Extensions.Logging;

namespace Kapell.ApiServer.Http;

/// <summary>The store, clock, logs and settings that all parts of the API server share.</summary>
public sealed record ServerContext
{
    /// <summary>The API server's settings.</summary>
    public required ServerOptions Options { get; init; }

    /// <summary>Direct access to stored objects, without admission.</summary>
    public required IObjectStore Store { get; init; }

    /// <summary>The built-in resources, including those that --runtime-config hides from clients.</summary>
    public required ResourceSet Resources { get; init; }

    /// <summary>Returns the currently served resources, including custom resources.</summary>
    public required Func<ResourceSet> Served { get; init; }

    /// <summary>The clock for timestamps and timers.</summary>
    public required TimeProvider Time { get; init; }

    /// <summary>The seed of each component's <see cref="Base.Prng"/>; not for secrets.</summary>
    public required ulong Seed { get; init; }

    /// <summary>Creates the loggers of the server's parts.</summary>
    public required ILoggerFactory Logs { get; init; }

    /// <summary>Opens connections to kubelets, pods and services.</summary>
    public required IBackendNetwork Network { get; init; }

    /// <summary>The server's meter; null if the server has no metrics.</summary>
    internal ServerMeter? Meter { get; init; }

    /// <summary>Lists the keys of a resource's objects that are missing from the caches, because they are damaged in the store.</summary>
    internal Func<ResourceDefinition, IEnumerable<string>> DamagedKeys { get; init; } = static _ => [];
}
