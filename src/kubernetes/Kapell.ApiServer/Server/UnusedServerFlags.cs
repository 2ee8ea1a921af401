using Kapell.Base;
using Kapell.Component.Settings;

namespace Kapell.ApiServer.Server;

/// <summary>The flags of kube-apiserver that have no effect here or are refused, each with the reason.</summary>
internal static class UnusedServerFlags
{
    private const string OneCache = "every resource has a watch cache, whose size follows the load";
    private const string NoPolling = "the store is not polled for metrics";
    private const string NoEmulation = "APIs follow --runtime-config whatever version is emulated";
    private const string NoCoordination = "coordinated leader election is not served; candidates compete for their leases";
    private const string NoPeers = "requests are not passed between API servers";

    public static void Add(FlagSet set)
    {
        set.Group("Upstream's flags that do not act here");
        AddStore(set);
        AddLifecycle(set);
        AddAccess(set);
        set.NoEffect("debug-socket-path", "", CommonFlags.NoProfiler);
        set.NoEffect("emulation-forward-compatible", false, NoEmulation);
        set.NoEffect("runtime-config-emulation-forward-compatible", false, NoEmulation);
        set.NoEffect("coordinated-leadership-lease-duration", TimeSpan.FromSeconds(15), NoCoordination);
        set.NoEffect("coordinated-leadership-renew-deadline", TimeSpan.FromSeconds(10), NoCoordination);
        set.NoEffect("coordinated-leadership-retry-period", TimeSpan.FromSeconds(2), NoCoordination);
        set.NoEffect("peer-advertise-ip", "", NoPeers);
        set.NoEffect("peer-advertise-port", "", NoPeers);
        set.NoEffect("peer-ca-file", "", NoPeers);
        set.NoEffect("apiserver-count", 1, "each server announces itself with a lease, so their number is known");
        set.Refused("enable-logs-handler", false, "the machine's /var/log is not served; read it on the machine");
        set.Refused("kubernetes-service-node-port", 0, "the service kubernetes has no node port; make a service of your own for one");
        set.Refused("max-connection-bytes-per-sec", 0, "streams are not throttled; limit them in a load balancer");
        set.Refused("egress-selector-config-file", "",
            "the server does not use Konnectivity; give it routes to the nodes, or run kapell tunnel on them");
    }

    private static void AddStore(FlagSet set)
    {
        set.NoEffect("storage-backend", "etcd3", "etcd's v3 API is the only one");
        set.NoEffect("storage-media-type", "application/json", "objects are written as JSON, and upstream's protobuf is read too");
        set.NoEffect("watch-cache", true, OneCache);
        set.NoEffect("watch-cache-sizes", Array.Empty<string>(), OneCache);
        set.NoEffect("default-watch-cache-size", 100, OneCache);
        set.NoEffect("delete-collection-workers", 1, "the parallelism of deleting a collection is fixed");
        set.NoEffect("enable-garbage-collector", true, "propagation policies are always honored");
        set.NoEffect("etcd-count-metric-poll-period", TimeSpan.FromMinutes(1), NoPolling);
        set.NoEffect("etcd-db-metric-poll-interval", TimeSpan.FromSeconds(30), NoPolling);
        set.Refused("encryption-provider-config-automatic-reload", false,
            "the file is read once, and a rotation of keys that counts on a reload would lose data; restart the server after each change");
    }

    private static void AddLifecycle(FlagSet set)
    {
        set.NoEffect("livez-grace-period", TimeSpan.Zero, "/livez never waits for the steps of the start");
        set.NoEffect("storage-initialization-timeout", TimeSpan.FromMinutes(1), "the server is ready once its caches are filled");
        set.NoEffect("shutdown-send-retry-after", false,
            "after --shutdown-delay-duration the port closes, and clients retry at another server");
        set.NoEffect("shutdown-watch-termination-grace-period", TimeSpan.Zero, "watches end cleanly at once, and clients resume them");
    }

    private static void AddAccess(FlagSet set)
    {
        set.Refused("admission-control", Array.Empty<string>(), "it is deprecated; use --enable-admission-plugins");
        set.Refused("authorization-policy-file", "", "there is no mode ABAC; write the rules as RBAC roles");
        set.Refused("service-account-lookup", true, "a token is always void once its account or secret is deleted");
    }
}
