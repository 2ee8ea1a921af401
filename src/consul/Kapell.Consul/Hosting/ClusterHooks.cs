namespace Kapell.Consul.Hosting;

/// <summary>What <c>kapell up</c> tells its Consul server, and hears from it.</summary>
internal sealed record ClusterHooks
{
    /// <summary>
    /// True if a <see cref="SavedState"/> replaces a damaged folder. The other servers may then have a newer state, so this one founds a
    /// data centre only with as many as it expects, or on a person's word in <c>peers.json</c>.
    /// </summary>
    public bool AwaitsPeers { get; init; }

    /// <summary>Gets the name of a server that has founded another data centre, at each greeting.</summary>
    public Action<string>? RivalSeen { get; init; }

    /// <summary>
    /// Is told every few seconds whether this server has peers and no leader, and which of them waits with a backup that is newer than
    /// this server's state, if any.
    /// </summary>
    public Action<bool, string?>? QuorumSeen { get; init; }
}
