using System.Diagnostics;
using System.Security.Cryptography;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Bench.Measuring;

namespace Kapell.Bench.Consul;

/// <summary>Fills a Consul server with keys and instances, and measures its memory and its restart.</summary>
/// <param name="start">Starts the server on the same data folder each time.</param>
internal sealed class LargeState(Func<Child> start, HttpClient http, int instances, CancellationToken stopping)
{
    // Consul 1.7.3 takes 64 operations in a transaction.
    private const int Batch = 64, Writers = 8, ValueBytes = 256, InstancesPerNode = 10, Services = 100;
    private int _keys;

    /// <summary>Adds keys up to a number. The restart ends when the server has taken a write, and has given the last key.</summary>
    public async Task<(string Name, double Value)[]> MeasureAsync(int keys)
    {
        long filled;
        await using (Child server = start())
        {
            await UntilWritesAsync(server, http, stopping);
            await FillAsync(keys);
            filled = await ConsulBench.SettledAsync(server.Id, stopping);
        }

        long began = Stopwatch.GetTimestamp();
        await using Child restarted = start();
        await UntilWritesAsync(restarted, http, stopping);
        await http.GetByteArrayAsync("kv/" + KeyOf(keys - 1), stopping);
        TimeSpan restart = Stopwatch.GetElapsedTime(began);
        long resident = await ConsulBench.SettledAsync(restarted.Id, stopping);
        JsonArray? found = await http.GetFromJsonAsync<JsonArray>("health/service/s0?passing", stopping);
        if (found?.Count != (instances + Services - 1) / Services)
        {
            throw new IOException("the restarted server lacks instances");
        }

        return
        [
            ($"memory after writing {keys:N0} keys and {instances:N0} instances, MB", filled / 1e6),
            ($"restart with {keys:N0} keys, ms", restart.TotalMilliseconds),
            ($"memory after the restart with {keys:N0} keys, MB", resident / 1e6),
        ];
    }

    public static async Task UntilWritesAsync(Child server, HttpClient http, CancellationToken stopping)
    {
        while (true)
        {
            try
            {
                using StringContent value = new($"{server.Id}");
                (await http.PutAsync("kv/hot", value, stopping)).EnsureSuccessStatusCode().Dispose();
                return;
            }
            catch (HttpRequestException)
            {
                server.ThrowIfEnded();
                await Task.Delay(50, stopping);
            }
        }
    }

    private static string KeyOf(int number) => $"apps/{number % 1000}/settings/{number}";

    private async Task FillAsync(int keys)
    {
        ParallelOptions parallel = new() { MaxDegreeOfParallelism = Writers, CancellationToken = stopping };
        await Parallel.ForAsync(0, _keys == 0 ? instances : 0, parallel, (i, _) => PutAsync("catalog/register", new
        {
            Node = $"n{i / InstancesPerNode}",
            Address = "192.0.2.1",
            Service = new { ID = $"i{i}", Service = $"s{i % Services}", Port = 80 },
            Check = new { Name = $"c{i}", ServiceID = $"i{i}", Status = "passing" },
        }));
        await Parallel.ForEachAsync(Enumerable.Range(_keys, keys - _keys).Chunk(Batch), parallel, (numbers, _) => PutAsync("txn",
            numbers.Select(static i =>
                new { KV = new { Verb = "set", Key = KeyOf(i), Value = RandomNumberGenerator.GetBytes(ValueBytes) } })));
        _keys = keys;
    }

    private async ValueTask PutAsync(string path, object body)
    {
        using ByteArrayContent content = new(JsonSerializer.SerializeToUtf8Bytes(body));
        (await http.PutAsync(path, content, stopping)).EnsureSuccessStatusCode().Dispose();
    }
}
