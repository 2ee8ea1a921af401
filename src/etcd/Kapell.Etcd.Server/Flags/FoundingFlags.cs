using Kapell.Base;
using Kapell.Etcd.Replica.DataDirectory;
using Kapell.Transport;

namespace Kapell.Etcd.Server.Flags;

/// <summary>The --initial-* flags, for bootstrapping a cluster or joining one.</summary>
internal sealed class FoundingFlags
{
    public static readonly string[] DefaultPeer = ["http://localhost:2380"];
    private readonly FlagValue<IReadOnlyList<string>> _advertisePeer;
    private readonly FlagValue<string> _initialCluster;
    private readonly FlagValue<string> _clusterState;
    private readonly FlagValue<string> _token;

    public FoundingFlags(FlagSet flags)
    {
        _advertisePeer = flags.List("initial-advertise-peer-urls", DefaultPeer, "Where the other members reach this one.",
            ListenAddress.WrongWith);
        _initialCluster = flags.String("initial-cluster", "",
            "All members at the first start, as name=peer-url,...");
        _clusterState = flags.Choice("initial-cluster-state", "new", ["new", "existing"],
            "At the first start, found a cluster (new) or join a running one (existing).");
        _token = flags.String("initial-cluster-token", FoundingToken.Default,
            "Goes into the cluster and member IDs; give each founding member the same.");
    }

    public FlagValue<IReadOnlyList<string>> AdvertisedPeerUrls => _advertisePeer;

    public bool NamesMembers => _initialCluster.Value.Length > 0;

    public bool JoinsExisting => _clusterState.Value == "existing";

    public string Token => _token.Value;

    /// <summary>Parses --initial-cluster. Without it the member is alone, with its advertised peer URLs.</summary>
    /// <remarks>etcd: server/embed/config.go</remarks>
    /// <param name="name">This member's name.</param>
    /// <exception cref="FlagException">The list is malformed or does not match this member, or two members share a URL.</exception>
    public IReadOnlyList<InitialMember> Members(string name)
    {
        if (_initialCluster.Value.Length == 0)
        {
            return [.. _advertisePeer.Value.Select(url => new InitialMember(name, url))];
        }

        List<InitialMember> members = [];
        foreach (string part in _initialCluster.Value.Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries))
        {
            string[] pair = part.Split('=', 2);
            bool isSocket = pair.Length == 2 && ListenAddress.SocketPath(pair[1]) is not null;
            if (!isSocket && (pair.Length != 2 || !Uri.TryCreate(pair[1], UriKind.Absolute, out Uri? url)
                || url.Scheme is not ("http" or "https")))
            {
                throw new FlagException($"--initial-cluster: \"{part}\" is not name=peer-url");
            }

            members.Add(new InitialMember(pair[0], pair[1]));
        }

        HashSet<string> own = [.. members.Where(m => m.Name == name).Select(static m => m.Url)];
        if (own.Count == 0)
        {
            throw new FlagException($"couldn't find local name \"{name}\" in the initial cluster configuration");
        }

        if (members.GroupBy(static m => m.Url)
            .FirstOrDefault(static g => g.Select(static m => m.Name).Distinct().Count() > 1) is { } shared)
        {
            throw new FlagException(
                $"--initial-cluster: members {string.Join(" and ", shared.Select(static m => m.Name))} share the peer address "
                    + $"{shared.Key}");
        }

        // etcd: server/config/config.go advertiseMatchesCluster
        return own.SetEquals(_advertisePeer.Value)
            ? members
            : throw new FlagException(
                $"--initial-cluster has {string.Join(',', own.Order().Select(u => name + "=" + u))} but missing from "
                + $"--initial-advertise-peer-urls={string.Join(',', _advertisePeer.Value)}");
    }
}
