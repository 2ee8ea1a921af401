using Kapell.Etcd.Client;
using Microsoft.Extensions.Configuration;

namespace Kapell.Etcd.Extensions;

/// <summary>Adds keys of an etcd store to .NET's configuration.</summary>
public static class EtcdConfigurationExtensions
{
    /// <summary>
    /// Adds the keys below a prefix as configuration, and reloads it when they change. With the prefix <c>shop/</c>, the key
    /// <c>shop/Limits/Orders</c> is the setting <c>Limits:Orders</c>. Loading throws an <see cref="EtcdException"/> if the store is
    /// unreachable; during later outages the last values stay.
    /// </summary>
    /// <param name="connectionString">The store, as <see cref="EtcdClientOptions.Parse"/> reads it.</param>
    /// <param name="prefix">The key prefix, stripped from the settings' names. <c>shop</c> also covers <c>shopping/</c>.</param>
    /// <param name="onFailure">Gets a refused watch or an exception of a change listener. The default writes to standard error.</param>
    public static IConfigurationBuilder AddEtcd(this IConfigurationBuilder configuration, string connectionString, string prefix,
        Action<Exception>? onFailure = null)
    {
        ArgumentNullException.ThrowIfNull(configuration);
        ArgumentNullException.ThrowIfNull(prefix);
        return configuration.Add(new Source(EtcdClientOptions.Parse(connectionString), prefix,
            onFailure ?? (e => Console.Error.WriteLine($"the configuration below {prefix} in etcd was not reloaded: {e}"))));
    }

    private sealed class Source(EtcdClientOptions options, string prefix, Action<Exception> onFailure) : IConfigurationSource
    {
        public IConfigurationProvider Build(IConfigurationBuilder builder) =>
            new EtcdConfigurationProvider(new EtcdClient(options, TimeProvider.System), prefix, onFailure);
    }
}
