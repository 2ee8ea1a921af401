namespace Kapell.Etcd.Replica.Host;

/// <summary>Stops a member that was removed from the cluster; this is not a failure.</summary>
public sealed class MemberRemovedException()
    : Exception("the member has been permanently removed from the cluster; the data-dir used by this member must be removed");
