using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests.Year.Cluster;

/// <summary>Writes numbered rows, ConfigMaps and Consul keys through the servers in turn, and knows which were acknowledged.</summary>
internal sealed class Ledger : IAsyncDisposable
{
    /// <summary>The namespace of the ConfigMaps.</summary>
    public const string Namespace = "ledger";

    /// <summary>A pattern that finds the value of a ConfigMap in the store's files.</summary>
    public const string ValuePattern = "value-of-object-[0-9]*-";

    private const string Keys = "http://127.0.0.1:8500/v1/kv/";
    private static readonly Uri Orders = new("http://web.test/orders");
    private static readonly TimeSpan Pause = TimeSpan.FromSeconds(0.5);

    private readonly YearCluster _cluster;
    private readonly List<Book> _books;
    private int _turn;

    public Ledger(YearCluster cluster)
    {
        _cluster = cluster;
        _books =
        [
            new("rows", new SteadyWriter("row", Pause, WriteRowAsync), ReadRowsAsync, cluster.Servers),
            new("objects", new SteadyWriter("object", Pause, WriteObjectAsync), ReadObjectsAsync, cluster.Servers),
        ];
        if (cluster.Shape.HasConsul)
        {
            _books.Add(new("Consul keys", new SteadyWriter("key", Pause, WriteKeyAsync), ReadKeysAsync, [cluster.Servers[0]]));
        }
    }

    /// <summary>Asserts that each kind of write succeeds again, and that each server returns all acknowledged ones.</summary>
    public async Task CheckAsync(Owner owner)
    {
        foreach ((string what, SteadyWriter writer, Func<ServerLink, Task<IEnumerable<string>>> read, Machine[] servers) in _books)
        {
            int before = writer.Acknowledged.Length;
            await owner.DemandAsync($"{what} can be written", () =>
            {
                Assert.True(writer.Acknowledged.Length > before + 1, writer.LastError);
                return Task.CompletedTask;
            });

            string[] acknowledged = writer.Acknowledged;
            foreach (Machine server in servers)
            {
                IEnumerable<string> stored = [];
                await owner.DemandAsync($"the {what} can be read through {server.Name}", async () =>
                    stored = await read(_cluster.LinkTo(server)));

                // A person who runs a command that names an object has confirmed its loss.
                string[] lost =
                    [.. acknowledged.Except(stored).Where(name => !owner.Commands.Any(command => Regex.IsMatch(command, $@"\b{name}\b")))];
                Assert.True(lost.Length == 0, $"{server.Name} lacks {lost.Length} acknowledged {what}: {string.Join(' ', lost.Take(20))}");
            }
        }
    }

    public Task AssertObjectsAreWrittenAsync()
    {
        SteadyWriter writer = _books.Single(static book => book.What == "objects").Writer;
        int before = writer.Acknowledged.Length;
        return Wait.UntilAsync(() => writer.Acknowledged.Length > before + 1, what: "the other servers take writes");
    }

    public async ValueTask DisposeAsync()
    {
        foreach (Book book in _books)
        {
            await book.Writer.DisposeAsync();
        }
    }

    /// <summary>The value is long enough for the store to keep it in a file.</summary>
    private static string ValueOf(string name) => $"value-of-{name}-{string.Join('.', Enumerable.Range(0, 60))}";

    private static async Task<IEnumerable<string>> ReadRowsAsync(ServerLink server) =>
        JsonElement.Parse(await server.Http.GetStringAsync(Orders)).EnumerateArray().Select(static row => row.Text("item"));

    private static async Task<IEnumerable<string>> ReadObjectsAsync(ServerLink server) =>
        (await server.Api.ListAsync(Resources.ConfigMaps, Namespace, CancellationToken.None)).Items
            .Where(static map => map.Root.Get("data").Text("value") == ValueOf(map.Name)).Select(static map => map.Name);

    private static async Task<IEnumerable<string>> ReadKeysAsync(ServerLink server) =>
        JsonElement.Parse(await server.Http.GetStringAsync(new Uri($"{Keys}?keys"))).EnumerateArray().Select(static key => $"{key}");

    private ServerLink NextServer() => _cluster.LinkTo(_cluster.Servers[Interlocked.Increment(ref _turn) % _cluster.Servers.Length]);

    private async Task WriteRowAsync(string name)
    {
        using StringContent content = new(name);
        using HttpResponseMessage response = await NextServer().Http.PostAsync(Orders, content);
        response.EnsureSuccessStatusCode();
    }

    private Task WriteObjectAsync(string name)
    {
        JsonObject map = new()
        {
            ["apiVersion"] = "v1",
            ["kind"] = "ConfigMap",
            ["metadata"] = new JsonObject { ["name"] = name },
            ["data"] = new JsonObject { ["value"] = ValueOf(name) },
        };
        return NextServer().Api.CreateAsync(Resources.ConfigMaps, Namespace, map, CancellationToken.None);
    }

    private async Task WriteKeyAsync(string name)
    {
        using StringContent content = new(name);
        using HttpResponseMessage response = await _cluster.LinkTo(_cluster.Servers[0]).Http.PutAsync(new Uri(Keys + name), content);
        response.EnsureSuccessStatusCode();
    }

    private sealed record Book(string What, SteadyWriter Writer, Func<ServerLink, Task<IEnumerable<string>>> Read, Machine[] Servers);
}
