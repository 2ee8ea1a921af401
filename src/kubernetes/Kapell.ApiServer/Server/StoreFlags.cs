using Kapell.ApiServer.Http;
using Kapell.Base;
using Kapell.Machinery;

namespace Kapell.ApiServer.Server;

/// <summary>The flags for etcd overrides, etcd health checks and lease reuse.</summary>
internal static class StoreFlags
{
    /// <returns>A function that adds the parsed values to the options.</returns>
    public static Func<ServerOptions, ServerOptions> Add(FlagSet set)
    {
        FlagValue<IReadOnlyList<string>> overrides = set.List("etcd-servers-overrides", [],
            "GROUP/PLURAL#URL;URL keeps a built-in resource in another store, such as /events#https://events:2379. Objects are not moved.");
        FlagValue<TimeSpan> live = set.Duration("etcd-healthcheck-timeout", TimeSpan.FromSeconds(2),
            "How long a store may take to answer the check of /livez.");
        FlagValue<TimeSpan> ready = set.Duration("etcd-readycheck-timeout", TimeSpan.FromSeconds(2),
            "How long a store may take to answer the checks of /readyz and /healthz.");
        FlagValue<long> reuse = set.Long("lease-reuse-duration-seconds", 60,
            "Seconds for which new events share one etcd lease; at most a twentieth of --event-ttl.");
        return options => live.Value <= TimeSpan.Zero || ready.Value <= TimeSpan.Zero
            ? throw new FlagException("--etcd-healthcheck-timeout and --etcd-readycheck-timeout must be longer than 0s")
            : options with
            {
                EtcdOverrides = [.. overrides.Value.Select(Override)], EtcdCheckTimeouts = (live.Value, ready.Value),
                LeaseReuseSeconds = Math.Max(0, reuse.Value),
            };
    }

    private static StoreOverride Override(string text) =>
        text.Split('#') is [string resource, string servers] && resource.Split('/') is [string group, [_, ..] plural]
            && servers.Split(';') is string[] urls && !urls.Contains("")
            ? new StoreOverride(new GroupResource(group, plural), urls)
            : throw new FlagException(
                $"--etcd-servers-overrides: \"{text}\" is not GROUP/PLURAL#URL;URL, such as /events#http://host:2379");
}
