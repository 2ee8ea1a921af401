using Kapell.Base;

namespace Kapell.Etcd.Server.Flags;

/// <summary>The flags for learner promotion, voter count and extra peer addresses. Most do not exist in etcd.</summary>
internal sealed class MembershipFlags
{
    private const int VotersLimit = 7;
    private const int LearnersLimit = 100;
    private readonly FlagValue<bool> _promote;
    private readonly FlagValue<TimeSpan> _promoteAfter;
    private readonly FlagValue<int> _voters;
    private readonly FlagValue<TimeSpan> _replaceVoter;
    private readonly FlagValue<int> _votersMin;
    private readonly FlagValue<int> _learnersMax;
    private readonly FlagValue<string> _addresses;
    private readonly FlagValue<IReadOnlyList<string>> _followEtcd;
    private readonly FlagValue<bool> _stopIfCorrupt;

    public MembershipFlags(FlagSet flags)
    {
        _promote = flags.Bool(
            "auto-promote-learners", false,
            "The leader promotes a learner by itself once it has kept up for --auto-promote-after. Off, as etcd has no such thing and its "
                + "clients expect learners to stay. Not a flag of etcd.");
        _promoteAfter = flags.Duration("auto-promote-after", TimeSpan.FromSeconds(10),
            "How long a learner must have kept up without a break before it is promoted. Not a flag of etcd.");
        _voters = flags.Int(
            "keep-voters", 0, "The leader keeps this many voting members by itself, an odd number: one while there are fewer than three "
                + "members, and a learner takes the place of a dead one. 0: off. Not a flag of etcd.");
        _replaceVoter = flags.Duration("replace-voter-after", TimeSpan.FromMinutes(10),
            "With --keep-voters: how long a voting member must have been silent before a learner takes its place. Not a flag of etcd.");
        _votersMin = flags.Int("min-voters", 0,
            "Refuse to remove a voting member when fewer than this many would be left. 0 means no such bound. Not a flag of etcd.");
        _learnersMax = flags.Int("max-learners", 1,
            "Refuse to add a learner beyond this many. Give each member the same value.");
        flags.Alias("experimental-max-learners", "max-learners");
        _followEtcd = flags.List("follow-etcd", [],
            "Peer URLs of a running etcd. This member waits until it is added there, and follows etcd's leader; see kapell member "
                + "take-over. Not a flag of etcd.",
            static url => Uri.TryCreate(url, UriKind.Absolute, out Uri? uri) && uri.Scheme is "http" or "https" ? null
                : $"{url} is not http(s)://host:port");
        _stopIfCorrupt = flags.Bool("stop-if-corrupt", false,
            "The only member whose content differs from the majority's stops, and must be replaced; the others raise no CORRUPT alarm, "
                + "and write on. Give each member the same value. Not a flag of etcd.");
        _addresses = flags.String("peer-addresses-file", "",
            "A file with further peer URLs, one in each line, which is read again for each attempt to connect. A member that does not "
                + "answer "
                + "at the URLs in the membership is looked for there, such as after all members got new addresses. Not a flag of etcd.");
    }

    /// <exception cref="FlagException">A number is out of its range, or two flags exclude each other.</exception>
    public MembershipSettings Settings()
    {
        string? wrong = _promote.Value && _promoteAfter.Value <= TimeSpan.Zero
            ? $"--auto-promote-after must be more than 0 (set to {GoDuration.Format(_promoteAfter.Value)})"
            : _voters.Value is < 0 or > VotersLimit || (_voters.Value > 0 && _voters.Value % 2 == 0)
            ? $"--keep-voters must be an odd number of at most {VotersLimit}, or 0 (set to {_voters.Value})"
            : _voters.Value > 0 && _promote.Value ? "--keep-voters and --auto-promote-learners both decide which members vote: choose one"
            : _replaceVoter.Value <= TimeSpan.Zero
            ? $"--replace-voter-after must be more than 0 (set to {GoDuration.Format(_replaceVoter.Value)})"
            : _votersMin.Value is < 0 or > VotersLimit ? $"--min-voters must be between 0 and {VotersLimit} (set to {_votersMin.Value})"
            : _learnersMax.Value is < 0 or > LearnersLimit
            ? $"--max-learners must be between 0 and {LearnersLimit} (set to {_learnersMax.Value})"
            : null;
        return wrong is not null ? throw new FlagException(wrong) : new MembershipSettings
        {
            PromoteLearnersAfter = _promote.Value ? _promoteAfter.Value : TimeSpan.Zero,
            Voters = _voters.Value,
            ReplaceVoterAfter = _replaceVoter.Value,
            VotersMin = _votersMin.Value,
            LearnersMax = _learnersMax.Value,
            PeerAddressesFile = _addresses.Value,
            EtcdPeerUrls = _followEtcd.Value,
            StopsIfCorrupt = _stopIfCorrupt.Value,
        };
    }
}
