using Kapell.Etcd.Client;
using Medallion.Threading;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace Kapell.Etcd.Extensions;

/// <summary>Registers an etcd client and its health check with dependency injection.</summary>
public static class EtcdServiceExtensions
{
    /// <summary>
    /// Registers one <see cref="EtcdClient"/>, also as <see cref="IEtcdClient"/> and <see cref="IEtcdCoordinator"/>, and an
    /// <see cref="IDistributedLockProvider"/> unless there is one. The client uses the container's <see cref="TimeProvider"/>, or the
    /// system's.
    /// </summary>
    /// <param name="connectionName">The name below <c>ConnectionStrings</c> in the configuration; in Aspire, the resource's name.</param>
    /// <exception cref="InvalidOperationException">A client is registered already.</exception>
    public static IServiceCollection AddEtcdClient(this IServiceCollection services, string connectionName)
    {
        ArgumentNullException.ThrowIfNull(connectionName);
        return Add(services, provider => Configured(provider, connectionName));
    }

    /// <summary>
    /// Registers one <see cref="EtcdClient"/> with the given options, also as <see cref="IEtcdClient"/>, and an
    /// <see cref="IDistributedLockProvider"/> unless there is one.
    /// </summary>
    /// <exception cref="InvalidOperationException">A client is registered already.</exception>
    public static IServiceCollection AddEtcdClient(this IServiceCollection services, EtcdClientOptions options)
    {
        ArgumentNullException.ThrowIfNull(options);
        return Add(services, _ => options);
    }

    /// <summary>
    /// Registers an <see cref="EtcdClient"/> for one of several stores. The name of its connection string is also its service key:
    /// <c>[FromKeyedServices("orders")] EtcdClient etcd</c>.
    /// </summary>
    public static IServiceCollection AddKeyedEtcdClient(this IServiceCollection services, string connectionName)
    {
        ArgumentNullException.ThrowIfNull(connectionName);
        return services.AddKeyedSingleton(connectionName, (provider, _) => Create(provider, Configured(provider, connectionName)));
    }

    /// <summary>Adds a health check that passes if a linearizable read succeeds, which needs a quorum of the store's members.</summary>
    /// <param name="name">The check's name in health reports.</param>
    /// <param name="serviceKey">The name given to <see cref="AddKeyedEtcdClient"/>; null checks the client without a key.</param>
    /// <param name="failureStatus">What a failure reports. The default is <see cref="HealthStatus.Unhealthy"/>.</param>
    /// <param name="tags">Tags by which endpoints select checks.</param>
    /// <param name="timeout">How long the read may take. The default is 5 seconds.</param>
    public static IHealthChecksBuilder AddEtcd(this IHealthChecksBuilder checks, string name = "etcd", string? serviceKey = null,
        HealthStatus? failureStatus = null, IEnumerable<string>? tags = null, TimeSpan? timeout = null)
    {
        ArgumentNullException.ThrowIfNull(checks);
        return checks.Add(new HealthCheckRegistration(name,
            provider => new EtcdHealthCheck(provider.GetRequiredKeyedService<EtcdClient>(serviceKey)), failureStatus, tags,
            timeout ?? TimeSpan.FromSeconds(5)));
    }

    private static IServiceCollection Add(IServiceCollection services, Func<IServiceProvider, EtcdClientOptions> options)
    {
        ArgumentNullException.ThrowIfNull(services);
        if (services.Any(static s => s.ServiceType == typeof(EtcdClient) && !s.IsKeyedService))
        {
            throw new InvalidOperationException("an EtcdClient is registered already; add further stores with AddKeyedEtcdClient");
        }

        services.AddSingleton(provider => Create(provider, options(provider)));
        services.AddSingleton<IEtcdClient>(static provider => provider.GetRequiredService<EtcdClient>());
        services.TryAddSingleton<IEtcdCoordinator>(static provider => provider.GetRequiredService<EtcdClient>());
        services.TryAddSingleton<IDistributedLockProvider>(
            static provider => new EtcdLockProvider(provider.GetRequiredService<EtcdClient>()));
        return services;
    }

    private static EtcdClient Create(IServiceProvider provider, EtcdClientOptions options) =>
        new(options, provider.GetService<TimeProvider>() ?? TimeProvider.System);

    private static EtcdClientOptions Configured(IServiceProvider provider, string name) => EtcdClientOptions.Parse(
        provider.GetRequiredService<IConfiguration>().GetConnectionString(name) ?? throw new InvalidOperationException(
            $"the configuration has no connection string \"{name}\" for etcd; set ConnectionStrings:{name}, for example with the "
                + $"variable ConnectionStrings__{name}=http://127.0.0.1:2379"));
}
