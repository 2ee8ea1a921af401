using System.Collections.Concurrent;
using Google.Protobuf;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Server.Peers;
using Kapell.Raft;

namespace Kapell.Etcd.Server.Comparison;

/// <summary>
/// Asks the cluster's members for hashes over the peer port. The local store is read under its lock, one key range at a time.
/// </summary>
/// <param name="connected">True to ask only members with an open stream. False to ask all, skipping those that failed once.</param>
internal sealed class PeerComparison(SharedStore shared, PeerTransport transport, bool connected) : IComparedMembers
{
    private const int LagTries = 20;
    private static readonly TimeSpan LagPause = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan AskTimeout = TimeSpan.FromSeconds(5);
    private readonly ConcurrentDictionary<ulong, bool> _silent = new();

    public ulong Self => shared.Header.MemberId;

    public int Count => shared.Reading(() => shared.Replica.Applier.Members.All.Count);

    /// <summary>A member that <see cref="OthersAsync"/> does not ask.</summary>
    public ulong? Ignored { get; init; }

    /// <summary>The total time spent scanning the local store, used to pace the check.</summary>
    public TimeSpan OwnTime { get; private set; }

    public CompareAnswer Own(CompareRequest request)
    {
        long began = shared.Time.GetTimestamp();
        CompareAnswer answer = shared.Reading(() => StoreAnswers.Answer(shared.Store, request));
        OwnTime += shared.Time.GetElapsedTime(began);
        return answer;
    }

    public async Task<IReadOnlyDictionary<ulong, CompareAnswer>> OthersAsync(CompareRequest request, CancellationToken cancellation)
    {
        ulong[] others = [.. shared.Reading(() => shared.Replica.Applier.Members.All.Select(static m => m.ID).ToArray())
            .Where(id => id != Self && id != Ignored)];
        (ulong Id, CompareAnswer? Answer)[] answers =
            await Task.WhenAll(others.Select(async id => (id, await AskAsync(id, request, cancellation))));
        return answers.Where(static a => a.Answer is not null).ToDictionary(static a => a.Id, static a => a.Answer!);
    }

    /// <returns>Null if the member does not answer.</returns>
    public async Task<CompareAnswer?> AskAsync(ulong id, CompareRequest request, CancellationToken cancellation)
    {
        CompareAnswer? answer = null;
        for (int i = 0; i < LagTries && (connected ? transport.IsConnected(id) : !_silent.ContainsKey(id)); i++)
        {
            answer = await AskOnceAsync(id, request, cancellation);
            if (answer is not { Status: CompareAnswer.Types.Status.Future })
            {
                break;
            }

            await Task.Delay(LagPause, shared.Time, cancellation);
        }

        if (answer is null)
        {
            _silent[id] = true;
        }

        return answer;
    }

    /// <summary>
    /// The member's peer URLs. The transport learns of a member only after the entry that adds it is applied, so just after a start it may
    /// know none, and the initial check would pass without comparing anything.
    /// </summary>
    private IReadOnlyList<string> UrlsOf(ulong id) => transport.UrlsOf(id) is { Count: > 0 } known ? known
        : shared.Reading(() => shared.Replica.Applier.Members.All.Where(m => m.ID == id).SelectMany(static m => m.PeerURLs).ToArray());

    private async Task<CompareAnswer?> AskOnceAsync(ulong id, CompareRequest request, CancellationToken cancellation)
    {
        using CancellationTokenSource late = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        late.CancelAfter(AskTimeout);
        foreach (string url in UrlsOf(id))
        {
            try
            {
                using HttpRequestMessage message = transport.Context.Request(HttpMethod.Post, url, PeerProtocol.ComparePath,
                    new MemberId(id));
                message.Content = new ByteArrayContent(request.ToByteArray());
                using HttpResponseMessage response = await transport.Context.Client.SendAsync(message, late.Token);
                if (response.IsSuccessStatusCode)
                {
                    return CompareAnswer.Parser.ParseFrom(await response.Content.ReadAsByteArrayAsync(late.Token));
                }
            }
            catch (Exception e) when (e is HttpRequestException or InvalidProtocolBufferException
                || (e is OperationCanceledException && !cancellation.IsCancellationRequested))
            {
                // Try the member's next URL; if none works, it is skipped for this key range.
                continue;
            }
        }

        return null;
    }
}
