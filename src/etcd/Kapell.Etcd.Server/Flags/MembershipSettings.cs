namespace Kapell.Etcd.Server.Flags;

/// <summary>The settings for learner promotion, voter count and extra peer addresses.</summary>
internal sealed record MembershipSettings
{
    /// <summary>How long a learner must stay caught up before it is promoted automatically; zero disables that.</summary>
    public TimeSpan PromoteLearnersAfter { get; init; }

    /// <summary>The number of voters that the leader maintains; 0 leaves that to the operator.</summary>
    public int Voters { get; init; }

    public TimeSpan ReplaceVoterAfter { get; init; } = TimeSpan.FromMinutes(10);

    /// <summary>The minimum number of voters that a removal must leave; 0 for no minimum, as in etcd.</summary>
    public int VotersMin { get; init; }

    /// <summary>The maximum number of learners in the cluster.</summary>
    public int LearnersMax { get; init; } = 1;

    /// <summary>Peer URLs of a running etcd that this member joins and follows; empty if it speaks only Kapell's peer protocol.</summary>
    public IReadOnlyList<string> EtcdPeerUrls { get; init; } = [];

    /// <summary>True to stop a member that differs from the majority, in place of the CORRUPT alarm.</summary>
    public bool StopsIfCorrupt { get; init; }

    /// <summary>The path of a file with extra peer URLs, one per line; empty for none.</summary>
    public string PeerAddressesFile { get; init; } = "";
}
