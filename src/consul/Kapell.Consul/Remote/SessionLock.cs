using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Consul.Http;
using Kapell.Consul.Text;

namespace Kapell.Consul.Remote;

/// <summary>
/// A lock, or a slot of a semaphore, below a key prefix. The keys and flags are those of Consul's client libraries, so their holders and
/// ours exclude each other.
/// </summary>
/// <param name="limit">The number of holders at a time.</param>
internal sealed class SessionLock(AgentClient agent, string prefix, string session, int limit, TimeProvider time)
{
    private const ulong LockFlags = 0x2ddccbc058a50c18, SemaphoreFlags = 0xe0f69a2baa414de0;

    private static readonly TimeSpan RetryPause = TimeSpan.FromSeconds(1);

    private readonly string _key = prefix + "/.lock";

    private ulong KeyFlags => limit == 1 ? LockFlags : SemaphoreFlags;

    private string LockPath => AgentClient.KeyPath(_key);

    private string ContenderPath => AgentClient.KeyPath($"{prefix}/{session}");

    /// <param name="patience">Ends the waiting, but not the first attempt.</param>
    public async Task AcquireAsync(CancellationToken patience)
    {
        if (limit > 1 && !await agent.TryAsync("PUT", $"{ContenderPath}?acquire={session}&flags={KeyFlags}", []))
        {
            throw new ConsulException("failed to make contender entry");
        }

        Holding now = await ReadAsync(0, CancellationToken.None);
        while (true)
        {
            bool isFull = now.Holders.Length >= limit;
            if (!isFull && await TryTakeAsync(now))
            {
                return;
            }

            // The end of a lock delay changes no index, so a free lock is polled.
            await Task.Delay(isFull ? TimeSpan.Zero : RetryPause, time, patience);
            now = await ReadAsync(isFull ? now.Index : 0, patience);
        }
    }

    /// <summary>Returns once the lock is lost, or cannot be read more than <paramref name="retries"/> times in a row.</summary>
    public async Task MonitorAsync(int retries, CancellationToken cancellation)
    {
        ulong index = 0;
        int failures = 0;
        while (true)
        {
            try
            {
                Holding now = await ReadAsync(index, cancellation);
                if (!now.Holders.Contains(session))
                {
                    return;
                }

                index = now.Index;
                failures = 0;
            }
            catch (ConsulException) when (++failures <= retries)
            {
                index = 0;
                await Task.Delay(RetryPause, time, cancellation);
            }
        }
    }

    /// <summary>Gives the lock up, without a lock delay, and deletes its key if nobody else holds it.</summary>
    public async Task ReleaseAsync()
    {
        if (limit == 1)
        {
            await agent.TryAsync("PUT", $"{LockPath}?release={session}&flags={KeyFlags}", []);
        }
        else
        {
            await agent.TryAsync("DELETE", ContenderPath, []); // Every contender drops the holders without such a key.
        }

        if (await ReadAsync(0, CancellationToken.None) is { Holders: [], Version: > 0 } unused)
        {
            await agent.TryAsync("DELETE", $"{LockPath}?cas={unused.Version}", []);
        }
    }

    private Task<bool> TryTakeAsync(Holding now)
    {
        if (limit == 1)
        {
            return agent.TryAsync("PUT", $"{LockPath}?acquire={session}&flags={KeyFlags}", []);
        }

        JsonObject holders = Json.Object(now.Holders.Append(session).Select(static id => (id, (JsonNode?)true)));
        byte[] value = Json.Bytes(new JsonObject { ["Limit"] = limit, ["Holders"] = holders });
        return agent.TryAsync("PUT", $"{LockPath}?cas={now.Version}&flags={KeyFlags}", value);
    }

    private async Task<Holding> ReadAsync(ulong after, CancellationToken cancellation)
    {
        string target = limit == 1 ? LockPath : AgentClient.KeyPath(prefix) + "/?recurse";
        Reply reply = await agent.WaitAsync(target, $"index={after}", cancellation);
        JsonNode[] entries = AgentClient.JsonOf(reply).Elements();
        if (Array.Find(entries, entry => entry.TextAt("Key") == _key) is not { } key)
        {
            return new Holding([], 0, reply.Index);
        }

        ConsulException.ThrowIf((ulong)key["Flags"]! != KeyFlags, $"Existing key does not match {(limit == 1 ? "lock" : "semaphore")} use");
        IEnumerable<string> holders = entries.Select(static entry => entry.TextAt("Session")).Where(static id => id.Length > 0);
        if (limit > 1)
        {
            JsonNode semaphore = JsonNode.Parse(GoBase64.Decode(key.TextAt("Value")))!;
            int? stored = (int?)semaphore["Limit"];
            ConsulException.ThrowIf(stored != limit, $"semaphore limit conflict (lock: {stored}, local: {limit})");
            holders = holders.Where(id => semaphore["Holders"]?[id] is not null).Distinct();
        }

        return new Holding([.. holders], (ulong)key["ModifyIndex"]!, reply.Index);
    }

    /// <param name="Version">The ModifyIndex of the lock's key; 0 if it is missing.</param>
    private sealed record Holding(string[] Holders, ulong Version, ulong Index);
}
