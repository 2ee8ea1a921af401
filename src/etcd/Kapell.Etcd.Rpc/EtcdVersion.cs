namespace Kapell.Etcd.Rpc;

/// <summary>The etcd versions that Kapell reports to clients.</summary>
public static class EtcdVersion
{
    /// <summary>The server version, as shown by /version and the Status call.</summary>
    public const string Server = "3.7.0";

    /// <summary>The cluster version, as shown by /version.</summary>
    public const string Cluster = "3.7.0";

    /// <summary>The storage version, as shown by /version and the Status call.</summary>
    public const string Storage = "3.7.0";

    /// <summary>The storage version written into snapshots. etcd 3.6 and 3.7 share one schema, and 3.6 refuses a higher number.</summary>
    public const string Snapshot = "3.6.0";

    /// <summary>The cluster version as major.minor.</summary>
    public const string ClusterShort = "3.7";
}
