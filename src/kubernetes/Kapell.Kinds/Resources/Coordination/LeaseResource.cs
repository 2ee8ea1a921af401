using Kapell.ApiServer.Registry;
using Kapell.Kinds.Views;

namespace Kapell.Kinds.Resources.Coordination;

/// <summary>coordination.k8s.io/v1 Lease.</summary>
internal static class LeaseResource
{
    public static ResourceDefinition Definition { get; } = new()
    {
        Group = "coordination.k8s.io",
        Version = "v1",
        Kind = "Lease",
        Plural = "leases",
        Singular = "lease",
        Namespaced = true,
        SchemaName = "io.k8s.api.coordination.v1.Lease",
        StorageKey = "leases",
        CreateOnUpdate = true,
        UnconditionalUpdate = false,
        SetDefaults = static o =>
        {
            // Upstream clears these fields while the CoordinatedLeaderElection feature gate is off.
            LeaseSpecView spec = o.As<LeaseView>().Spec;
            spec.Json.EnsureObject();
            spec.Strategy.Json.Remove();
            spec.PreferredHolder.Json.Remove();
        },
        Check = LeaseValidation.Lease,
        Columns = [Columns.Name, Columns.Text("Holder", "Identity of the lease's holder."), Columns.Age],
        RawRow = ViewRow.Of<LeaseView>(static (lease, now) =>
            [lease.Metadata.Name.Text, lease.Spec.HolderIdentity.Text, Columns.AgeOf(lease.Metadata, now)]),
    };
}
