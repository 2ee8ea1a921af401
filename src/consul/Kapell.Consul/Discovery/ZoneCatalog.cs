using System.Collections.Concurrent;
using System.Net;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Consul.Http;
using Kapell.Consul.Settings;
using Kapell.Consul.Text;

namespace Kapell.Consul.Discovery;

/// <summary>Reads the catalog for DNS. While no server answers, it repeats what it last read, up to <c>max_stale</c>.</summary>
/// <param name="read">Reads a route of the API with the agent's token for DNS, without waiting for an election.</param>
internal sealed class ZoneCatalog(AgentSettings settings, Func<string, CancellationToken, ValueTask<Reply>> read, TimeProvider time)
{
    private const int NamesMax = 20_000, ReverseReadsMax = 8;
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(1);
    private readonly ConcurrentDictionary<string, LastRead> _known = [];
    private int _reverseReads;

    private string Consistency => settings.Dns.StaleMax switch
    {
        null => "stale",
        { Ticks: <= 0 } => "",
        TimeSpan most => "stale&max_stale=" + GoDuration.Format(most),
    };

    /// <param name="target">A route that ends with a question mark or an ampersand.</param>
    /// <returns>Null if the servers do not answer, and no earlier answer may be repeated.</returns>
    public async ValueTask<ZoneEntry[]?> FindAsync(string target, CancellationToken cancellation)
    {
        bool mayRepeat = _known.TryGetValue(target, out LastRead? known) && !(time.GetElapsedTime(known.At) >= settings.Dns.StaleMax);
        ValueTask<Reply> reading = read(target + Consistency, cancellation);
        Reply reply = mayRepeat && !reading.IsCompleted ? await BrieflyAsync(reading.AsTask(), cancellation) : await reading;
        if (reply.Status == 500 && reply.Text != "No path to datacenter")
        {
            return mayRepeat ? known!.Entries : null;
        }

        if (reply.Status != 200)
        {
            return [];
        }

        if (known is null || !(ReferenceEquals(known.Body, reply.Body) || known.Body.AsSpan().SequenceEqual(reply.Body)))
        {
            known = new LastRead(reply.Body, ZoneEntry.Parse(reply.Body, IsOnWan));
            _known.TryRemove(target, out _);
            if (known.Entries.Length > 0 && _known.Count < NamesMax)
            {
                _known[target] = known;
            }
        }

        known.At = time.GetTimestamp();
        return known.Entries;
    }

    /// <returns>The name of a node or service with this address, without the domain; null if none is found.</returns>
    /// <remarks>Most reverse questions are about foreign addresses. They must neither flood the servers, nor wait long for them.</remarks>
    public async Task<string?> NameOfAsync(IPAddress address, CancellationToken cancellation)
    {
        Task<string?> search = SearchUnlessBusyAsync(address.ToString(), cancellation);
        await ((Task)search).WaitAsync(settings.Dns.RecursorTimeout, time, cancellation)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return search.IsCompleted ? await search : null;
    }

    private async Task<string?> SearchUnlessBusyAsync(string address, CancellationToken cancellation)
    {
        try
        {
            return Interlocked.Increment(ref _reverseReads) > ReverseReadsMax ? null : await SearchAsync(address, cancellation);
        }
        finally
        {
            Interlocked.Decrement(ref _reverseReads);
        }
    }

    private async Task<string?> SearchAsync(string text, CancellationToken cancellation)
    {
        if (Array.Find(await FindAsync("catalog/nodes?", cancellation) ?? [], entry => entry.Node.Address == text) is { } found)
        {
            return $"{found.Node.Name}.node.{settings.Datacenter}";
        }

        Reply reply = await read($"internal/services-at/{text}?{Consistency}", cancellation);
        string[] services = reply.Status == 200 ? JsonNode.Parse(reply.Body).Strings() : [];
        return services is [string service, ..] ? $"{service}.service.{settings.Datacenter}" : null;
    }

    private bool IsOnWan(string datacenter) => settings.TranslatesWan && datacenter != settings.Datacenter;

    private async Task<Reply> BrieflyAsync(Task<Reply> slow, CancellationToken cancellation)
    {
        await ((Task)slow).WaitAsync(Patience, time, cancellation).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return slow.IsCompleted ? await slow : Reply.OfText(500, "");
    }

    private sealed record LastRead(byte[] Body, ZoneEntry[] Entries)
    {
        public long At { get; set; }
    }
}
