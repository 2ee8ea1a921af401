using System.Text.Json;
using System.Text.Json.Nodes;
using System.Threading.Channels;
using Kapell.Client;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;
using Kapell.Transport.Traffic;
using Microsoft.Extensions.Logging;

namespace Kapell.Hosting;

/// <summary>
/// Gives a <see cref="RouterPlane"/> in another process its table, and stands in each <see cref="Door"/> for that router's connections.
/// </summary>
internal sealed class RouterLink(ClusterCache cache, ITrafficProcess process, TimeProvider time, ILogger log)
{
    /// <summary>Changes gather for this multiple of a table's time, so that many clusters take at most a quarter of a processor.</summary>
    private const int PauseFactor = 3;

    private static readonly TimeSpan RetryAfter = TimeSpan.FromSeconds(2), GatherFor = TimeSpan.FromMilliseconds(5);
    private readonly Channel<bool> _changes = Channel.CreateBounded<bool>(1);
    private readonly Dictionary<Door, DoorUse> _uses = [];
    private TimeSpan _buildTime;

    public static ObjectKey KeyOf(JsonElement cluster) => new(cluster.Text("namespace"), cluster.Text("name"));

    /// <param name="cut">See <see cref="Door.LastCut"/>.</param>
    public static JsonObject Identify(ObjectKey key, string uid, long cut) =>
        new() { ["namespace"] = key.Namespace, ["name"] = key.Name, ["uid"] = uid, ["cut"] = cut };

    public async Task RunAsync(CancellationToken stopping)
    {
        cache.Changed += _ => _changes.Writer.TryWrite(true);
        cache.Rerouted += () => _changes.Writer.TryWrite(true);
        byte[] applied = [];
        Task changed = Task.CompletedTask;
        Task<byte[]?>? news = null;
        while (true)
        {
            if (changed.IsCompleted)
            {
                changed = _changes.Reader.ReadAsync(stopping).AsTask();
                applied = await ApplyAsync(applied, stopping);
            }

            news ??= process.NextNewsAsync(stopping);
            if (await Task.WhenAny(news, changed) == news)
            {
                byte[]? heard = await news;
                news = null;
                Hear(heard is null ? default : JsonElement.Parse(heard));
                if (heard is null)
                {
                    applied = await ApplyAsync([], stopping);
                }
            }

            FollowDoors();
            await time.DelayAsync(GatherFor + (PauseFactor * _buildTime), stopping);
            _buildTime = TimeSpan.Zero;
        }
    }

    /// <returns>The table that the process has; empty after a failure.</returns>
    private async Task<byte[]> ApplyAsync(byte[] applied, CancellationToken stopping)
    {
        long began = time.GetTimestamp();
        byte[] table = Table();
        _buildTime = time.GetElapsedTime(began);
        try
        {
            if (!table.SequenceEqual(applied))
            {
                await process.ApplyAsync(table, stopping);
            }

            process.Fault = null;
            return table;
        }
        catch (IOException e)
        {
            process.Fault = e.Message;
            Log.Retrying(log, "giving the router its table", e.Message);
            await time.DelayAsync(RetryAfter, stopping);
            _changes.Writer.TryWrite(true);
            return [];
        }
    }

    private byte[] Table()
    {
        JsonArray clusters = [];
        foreach (ObjectKey key in cache.Clusters)
        {
            if (cache.Route(key) is not { Tenant: var tenant } cluster)
            {
                continue;
            }

            JsonObject json = Identify(key, tenant.Uid, tenant.Door.LastCut);
            json["pod"] = tenant.Door.Served?.ToString();
            json["dnsNames"] = TenantObjects.Texts(cluster.DnsNames);
            json["hasEnded"] = cluster.HasEnded;
            if (cluster.IsExposed)
            {
                RouterPass pass = tenant.Pass;
                (json["isExposed"], json["token"], json["namesVisitor"]) = (true, pass.Token, pass.NamesVisitor);
            }

            clusters.Add((JsonNode)json);
        }

        return JsonBytes.Of(new JsonObject
        {
            ["domain"] = cache.Settings.Domain,
            ["namespaces"] = new JsonArray([.. cache.AllottingNamespaces.Select(static space => space.ToNode())]),
            ["clusters"] = clusters,
        });
    }

    /// <param name="news">Lists every cluster in use. Undefined if the router has ended, and with it all connections.</param>
    private void Hear(JsonElement news)
    {
        foreach (DoorUse use in _uses.Values)
        {
            use.IsWanted = false;
        }

        foreach (JsonElement port in news.Items("ports").Where(p => cache.Allotments.Ports.ContainsKey((int)p.Long("port"))))
        {
            cache.NotePort((int)port.Long("port"), port.Text("fault"));
        }

        foreach (JsonElement used in news.Items("clusters"))
        {
            // The connections that a sleep has cut must not wake the cluster again.
            if (cache.Find(KeyOf(used))?.Tenant is not { Door: var door } tenant || tenant.Uid != used.Text("uid")
                || door.LastCut != used.Long("cut"))
            {
                continue;
            }

            DoorUse use = _uses[door] = _uses.GetValueOrDefault(door) ?? new DoorUse(door);
            (use.IsWanted, use.HasWaiters) = (used.Bool("isInUse"), used.Bool("hasWaiters"));
            if (used.Bool("wasRefused"))
            {
                door.Refused();
            }
        }
    }

    private void FollowDoors()
    {
        foreach ((Door door, DoorUse use) in _uses.ToArray())
        {
            if (use.HasEnded)
            {
                _uses.Remove(door);
                use.Dispose();
            }
            else
            {
                use.FollowWaiters();
            }
        }
    }

    /// <summary>One connection in a door, and one waiter, on behalf of all that the router has.</summary>
    private sealed class DoorUse(Door door) : IDisposable
    {
        private readonly Task _asleep = door.TryEnter()!; // the door's only connection is never refused
        private CancellationTokenSource? _waiting;
        private Task _served = Task.CompletedTask;

        public bool IsWanted { get; set; }

        public bool HasWaiters { get; set; }

        public bool HasEnded => !IsWanted || _asleep.IsCompleted;

        public void FollowWaiters()
        {
            if (!HasWaiters || _served.IsCompleted)
            {
                StopWaiting();
            }

            if (HasWaiters && _waiting is null)
            {
                _waiting = new CancellationTokenSource();
                _served = door.WaitForAddressAsync(_waiting.Token);
            }
        }

        public void Dispose()
        {
            StopWaiting();
            door.Leave();
        }

        private void StopWaiting()
        {
            _waiting?.Cancel();
            _waiting?.Dispose();
            _waiting = null;
        }
    }
}
