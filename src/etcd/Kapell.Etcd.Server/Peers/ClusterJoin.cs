using System.Text.Json;
using Google.Protobuf;
using Kapell.Etcd.Files.Takeover;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.DataDirectory;
using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Rpc;
using Kapell.Etcd.Server.Flags;

namespace Kapell.Etcd.Server.Peers;

/// <summary>
/// Determines the identity of a member with an empty data directory: an initial member of a new cluster, or one that was added to a running
/// cluster (member add).
/// </summary>
/// <remarks>etcd: server/etcdserver/bootstrap.go</remarks>
internal static class ClusterJoin
{
    // The timeout is long because a slow member may just be busy; a missing one fails at connect.
    // etcd: server/etcdserver/cluster_util.go
    private static readonly TimeSpan AskTimeout = TimeSpan.FromSeconds(10);

    // Shorter at bootstrap: initial members start together, and a proxy may accept connections for one that is not up yet.
    private static readonly TimeSpan FounderTimeout = TimeSpan.FromSeconds(4);

    /// <summary>Builds the initial membership, with the IDs that every initial member computes identically.</summary>
    public static Founding New(EtcdOptions options)
    {
        Member[] members = [.. options.InitialCluster.GroupBy(static m => m.Name, static m => m.Url).Select(group =>
        {
            Member member = new() { Name = group.Key, ID = ClusterIdentity.MemberId(group, options.ClusterToken) };
            member.PeerURLs.AddRange(group.Order(StringComparer.Ordinal));
            return member;
        })];
        return new Founding(
            ClusterIdentity.ClusterId(members.Select(static m => m.ID)), members.Single(m => m.Name == options.Name).ID,
            [.. members.OrderBy(static m => m.ID)]);
    }

    /// <summary>
    /// Refuses to bootstrap a member that the cluster already knows. It has lost its data and could vote twice in a term, so it must be
    /// removed and added again.
    /// </summary>
    /// <exception cref="InvalidDataException">
    /// The cluster has already seen or removed this member, or a listed member is in another cluster.
    /// </exception>
    public static async Task RefuseSecondLifeAsync(EtcdOptions options, Founding founding, HttpClient client,
        CancellationToken cancellation)
    {
        IEnumerable<Task<ClusterView?>> asked = OthersUrls(options)
            .Select(url => AskAsync(url, options, client, FounderTimeout, cancellation));
        foreach (ClusterView view in (await Task.WhenAll(asked)).OfType<ClusterView>())
        {
            if (view.ClusterId != founding.ClusterId)
            {
                throw new InvalidDataException(
                    $"a member named in --initial-cluster belongs to cluster {view.ClusterId:x}, but these settings found cluster "
                    + $"{founding.ClusterId:x}: "
                    + "check --initial-cluster and --initial-cluster-token, or start with --initial-cluster-state=existing to join it");
            }

            if (view.Members.FirstOrDefault(m => m.ID == founding.MemberId) is { ClientURLs.Count: > 0 })
            {
                throw new InvalidDataException(
                    $"member {founding.MemberId:x} has already been bootstrapped, and its data in {options.DataDirectory} is gone: "
                    + $"on a healthy member run `etcdctl member remove {founding.MemberId:x}` and `etcdctl member add`, "
                    + "then start this one with --initial-cluster-state=existing");
            }

            if (view.RemovedMembers.Contains(founding.MemberId))
            {
                throw new InvalidDataException(
                    $"member {founding.MemberId:x} has been permanently removed from the cluster; add it anew with `etcdctl member add`");
            }
        }
    }

    /// <summary>A checkpoint proves an earlier run without any peer, whose addresses may have changed since the member joined.</summary>
    /// <exception cref="LostDataException">The directory, which has no log, has a checkpoint.</exception>
    public static void RefuseLostLog(string directory)
    {
        string checkpoints = Path.Combine(directory, "member", "snap");
        if (Directory.Exists(checkpoints) && Directory.EnumerateFiles(checkpoints, "*.checkpoint").Any())
        {
            throw new LostDataException($"the member in {directory} ran before and its log is gone: remove it from the cluster, move that "
                + "directory away, and add it anew");
        }
    }

    /// <summary>Asks the running members for the membership and finds this member by its peer URLs.</summary>
    /// <exception cref="InvalidDataException">No member answers, or this one is not in the cluster.</exception>
    public static async Task<Founding> ExistingAsync(EtcdOptions options, HttpClient client, CancellationToken cancellation)
    {
        string[] urls = [.. OthersUrls(options)];
        ClusterView view = (await Task.WhenAll(
            urls.Select(url => AskAsync(url, options, client, AskTimeout, cancellation)))).OfType<ClusterView>().FirstOrDefault()
            ?? throw new InvalidDataException(
                $"cannot fetch cluster info from peer urls: none of {string.Join(", ", urls)} answers; start the other members first");
        return FoundingIn(view, options);
    }

    /// <summary>Waits until a running etcd lists this member's peer URLs.</summary>
    /// <param name="waiting">Gets each new reason for the wait.</param>
    public static async Task<Founding> FollowingAsync(EtcdOptions options, HttpClient client, TimeProvider time, Action<string> waiting,
        CancellationToken cancellation)
    {
        HashSet<string> said = [];
        for (int turn = 0; ; turn++)
        {
            string url = options.Membership.EtcdPeerUrls[turn % options.Membership.EtcdPeerUrls.Count];
            string reason = $"waiting until kapell member take-over adds {string.Join(',', options.InitialAdvertisePeerUrls)} to etcd";
            try
            {
                ClusterView view = await AskEtcdAsync(url, client, cancellation);
                if (view.Members.Any(member => member.PeerURLs.Intersect(options.InitialAdvertisePeerUrls).Any()))
                {
                    return FoundingIn(view, options);
                }
            }
            catch (Exception e) when (e is HttpRequestException or JsonException or FormatException or InvalidOperationException
                || (e is OperationCanceledException && !cancellation.IsCancellationRequested))
            {
                reason = $"--follow-etcd: {url} does not answer as a peer port of etcd: {e.GetBaseException().Message}";
            }

            if (said.Add(reason))
            {
                waiting(reason);
            }

            await Task.Delay(TimeSpan.FromMilliseconds(500), time, cancellation);
        }
    }

    private static async Task<ClusterView> AskEtcdAsync(string url, HttpClient client, CancellationToken cancellation)
    {
        using CancellationTokenSource timeout = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        timeout.CancelAfter(AskTimeout);
        using HttpRequestMessage request = PeerAddress.Request(HttpMethod.Get, url, PeerProtocol.MembersPath);
        using HttpResponseMessage response = (await client.SendAsync(request, timeout.Token)).EnsureSuccessStatusCode();
        if (!HexId.TryParse(response.Headers.GetValues(PeerProtocol.ClusterHeader).First(), out ulong cluster))
        {
            throw new FormatException("it names no cluster");
        }

        ClusterView view = new() { ClusterId = cluster };
        using JsonDocument list = JsonDocument.Parse(await response.Content.ReadAsByteArrayAsync(timeout.Token));
        foreach (JsonElement json in list.RootElement.EnumerateArray())
        {
            view.Members.Add(new Member());
            MemberJson.Read(json.GetRawText(), view.Members[^1]);
        }

        return view;
    }

    private static Founding FoundingIn(ClusterView view, EtcdOptions options)
    {
        HashSet<string> own = [.. options.InitialAdvertisePeerUrls];
        Member self = view.Members.FirstOrDefault(m => own.SetEquals(m.PeerURLs))
            ?? throw new InvalidDataException(
                $"no member of cluster {view.ClusterId:x} has the peer addresses {string.Join(", ", own)}: run `etcdctl member add "
                + $"{options.Name} "
                + $"--peer-urls={string.Join(',', own)}` first");
        if (self.Name.Length > 0 && self.ClientURLs.Count > 0)
        {
            throw new LostDataException(
                $"member {self.ID:x} ran before and its data in {options.DataDirectory} is gone: remove it from the cluster and add it "
                    + $"anew");
        }

        return new Founding(view.ClusterId, self.ID, []);
    }

    private static IEnumerable<string> OthersUrls(EtcdOptions options) =>
        options.InitialCluster.Where(m => m.Name != options.Name).Select(static m => m.Url).Distinct();

    private static async Task<ClusterView?> AskAsync(string url, EtcdOptions options, HttpClient client, TimeSpan patience,
        CancellationToken cancellation)
    {
        using CancellationTokenSource timeout = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        timeout.CancelAfter(patience);
        try
        {
            using HttpRequestMessage request = PeerAddress.Request(HttpMethod.Get, url, PeerProtocol.ViewPath);
            request.Headers.Add(PeerProtocol.UrlsHeader, string.Join(',', options.InitialAdvertisePeerUrls));
            using HttpResponseMessage response = (await client.SendAsync(request, timeout.Token)).EnsureSuccessStatusCode();
            return ClusterView.Parser.ParseFrom(await response.Content.ReadAsByteArrayAsync(timeout.Token));
        }
        catch (Exception e) when (e is HttpRequestException or InvalidProtocolBufferException
            || (e is OperationCanceledException && !cancellation.IsCancellationRequested))
        {
            // The member is not reachable yet; rely on the others' responses.
            return null;
        }
    }
}
