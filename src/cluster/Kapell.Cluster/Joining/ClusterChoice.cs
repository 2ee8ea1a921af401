using Kapell.Cluster.DataFolder;

namespace Kapell.Cluster.Joining;

/// <summary>Decides which cluster a starting worker belongs to: the one saved in its data folder, or an invitation's.</summary>
/// <param name="patience">For how long a busy server is asked again, if there is no saved cluster to fall back on.</param>
internal sealed class ClusterChoice(ClusterLayout layout, string nodeName, TimeSpan patience, TimeProvider time)
{
    private readonly NodeCertificates _certificates = new(layout, nodeName, time);

    /// <summary>
    /// Uses the saved cluster, or discovers it from an invitation with another address or CA. If that fails, the saved cluster is used:
    /// upgrades and systemd repeat the first command, whose invitation is stale once the servers have moved.
    /// </summary>
    /// <returns>The cluster, and the text that follows its address in the start's output.</returns>
    public async Task<(ClusterFacts Cluster, string Note)> FindAsync(JoinRequest? invitation, CancellationToken stopping)
    {
        ClusterFacts? before = new JoinedFile(layout).Read();
        if (before is not null)
        {
            _certificates.Repair(NodeCertificates.Client, before.AuthorityPem);
            _certificates.Repair(NodeCertificates.Serving, before.AuthorityPem);
        }

        ClusterFacts? usable = before is not null && _certificates.IsGood(NodeCertificates.Client, before.AuthorityPem) ? before : null;
        if (usable is not null && (invitation is null || !BringsNews(invitation, usable)))
        {
            return (usable, "");
        }

        if (invitation is null)
        {
            throw before is null ? new UpException($"{layout.DataDir} belongs to no cluster yet",
                "run kapell invite on a machine of the cluster, and use the command that it prints")
                : Outdated(before);
        }

        if (before is not null && NodeKubeconfig.NodeName(layout) is { } earlier && earlier != nodeName)
        {
            throw Renamed(earlier);
        }

        try
        {
            ClusterFacts found = await ClusterFinder.FindAsync(invitation.Server, invitation.Token, invitation.AuthorityHash, time,
                stopping, invitation.ServerName, usable is null ? patience : TimeSpan.Zero);
            return (found, "");
        }
        catch (UpException e) when (usable is not null)
        {
            return (usable, $", as before: the invitation does not work ({e.Why})");
        }
    }

    /// <summary>A restore may have dropped the CA of this node's certificate. A used invitation may name a retired one.</summary>
    private bool BringsNews(JoinRequest given, ClusterFacts known)
    {
        bool namesOwnSigner = JoinedFile.Authorities(known.AuthorityPem).Any(authority =>
            AuthorityHash.Names(given.AuthorityHash, authority)
            && _certificates.IsGood(NodeCertificates.Client, authority.ExportCertificatePem()));
        return (given.Server.Authority, given.ServerName) != (new Uri(known.Server).Authority, known.ServerName)
            || (!namesOwnSigner && !new JoinedFile(layout).HasUsed(given));
    }

    private UpException Outdated(ClusterFacts before) =>
        NodeKubeconfig.NodeName(layout) is { } earlier && earlier != nodeName ? Renamed(earlier)
        : new UpException($"the certificate that the cluster at {before.Server} gave to node {nodeName} is no longer valid: "
            + $"{_certificates.FaultOf(NodeCertificates.Client)}",
            $"run kapell invite on a machine of the cluster, and the command that it prints here: node {nodeName} keeps its pods "
                + $"and volumes");

    private UpException Renamed(string earlier) => new($"{layout.DataDir} is node {earlier}, which has its pods and volumes there",
        $"kapell join --node-name={earlier} keeps it; for a node named {nodeName} choose another folder with --data-dir");
}
