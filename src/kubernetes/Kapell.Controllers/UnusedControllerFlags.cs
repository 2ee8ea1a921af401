using Kapell.Base;

namespace Kapell.Controllers;

/// <summary>The flags of kube-controller-manager that have no effect here or are refused, each with the reason.</summary>
internal static class UnusedControllerFlags
{
    private const string NoCloud = "cloud controllers run in the provider's own cloud-controller-manager";
    private const string ByEvents = "the controller acts on each change and needs no periodic pass";
    private const string NoRecycler = "volumes with the deprecated reclaim policy Recycle are not scrubbed";

    public static void Add(FlagSet flags)
    {
        flags.Group("Upstream's flags that do not act here");
        flags.NoEffect("cluster-name", "kubernetes", NoCloud);
        flags.NoEffect("cloud-provider", "", NoCloud + "; any value but external is refused");
        flags.NoEffect("cloud-config", "", NoCloud);
        flags.NoEffect("external-cloud-volume-plugin", "", NoCloud);
        flags.NoEffect("configure-cloud-routes", true, NoCloud);
        flags.NoEffect("route-reconciliation-period", TimeSpan.FromSeconds(10), NoCloud);
        flags.NoEffect("concurrent-service-syncs", 1, NoCloud);
        flags.NoEffect("enable-leader-migration", false, NoCloud);
        flags.Refused("leader-migration-config", "", "all controllers share one lease; switch those that move off with --controllers");
        flags.Refused("cidr-allocator-type", "RangeAllocator",
            "only ranges of --cluster-cidr are given out; leave the cloud's to its controller, with --allocate-node-cidrs=false");
        flags.NoEffect("controller-start-interval", TimeSpan.Zero, "the controllers share their caches, and start together");
        flags.NoEffect("min-resync-period", TimeSpan.FromHours(12), "caches follow their watches and are not replayed");
        flags.NoEffect("namespace-sync-period", TimeSpan.FromMinutes(5), ByEvents);
        flags.NoEffect("pvclaimbinder-sync-period", TimeSpan.FromSeconds(15), ByEvents);
        flags.NoEffect("attach-detach-reconcile-sync-period", TimeSpan.FromMinutes(1), ByEvents);
        flags.NoEffect("disable-attach-detach-reconcile-sync", false, ByEvents);
        flags.NoEffect("disable-force-detach-on-timeout", false, "no timeout ever detaches a volume that its node reports in use");
        flags.NoEffect("concurrent-resource-quota-syncs", 5, "one worker counts all quotas, from caches");
        flags.NoEffect("concurrent-validating-admission-policy-status-syncs", 5, "no controller writes the status of admission policies");
        flags.Refused("legacy-service-account-token-clean-up-period", TimeSpan.FromDays(365),
            "unused token secrets are never deleted; delete them by hand");
        flags.Refused("enable-hostpath-provisioner", false, "there is no such provisioner; run kapell local-path");
        flags.NoEffect("flex-volume-plugin-dir", "/usr/libexec/kubernetes/kubelet-plugins/volume/exec/", "only CSI volumes are attached");
        flags.NoEffect("pv-recycler-increment-timeout-nfs", 30, NoRecycler);
        flags.NoEffect("pv-recycler-minimum-timeout-nfs", 300, NoRecycler);
        flags.NoEffect("pv-recycler-timeout-increment-hostpath", 30, NoRecycler);
        flags.NoEffect("pv-recycler-minimum-timeout-hostpath", 60, NoRecycler);
        flags.Refused("pv-recycler-pod-template-filepath-nfs", "", NoRecycler + "; use a provisioner");
        flags.Refused("pv-recycler-pod-template-filepath-hostpath", "", NoRecycler + "; use a provisioner");
    }

    /// <exception cref="FlagException">An in-tree cloud provider is named. Upstream has removed them too.</exception>
    public static void Check(FlagSet flags)
    {
        if (flags.ValueOf("cloud-provider") is not ("" or "external") and string provider)
        {
            throw new FlagException($"--cloud-provider={provider} is refused: {NoCloud}; write external");
        }
    }
}
