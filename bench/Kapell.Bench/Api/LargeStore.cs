using System.Diagnostics;
using System.Runtime.InteropServices;
using Google.Protobuf;
using Grpc.Net.Client;
using Kapell.Base;
using Kapell.Bench.Light;
using Kapell.Bench.Measuring;
using Kapell.Etcd.Protocol;

namespace Kapell.Bench.Api;

/// <summary>
/// Writes 2 GB to a store, kills it and starts it again. Half of the values differ in a tenth of their bytes, as a Deployment's pods do.
/// Every second value consists of random bytes, like an encrypted or compressed one.
/// </summary>
/// <remarks>Each value is a put of its own. etcd limits its log in memory by entries, so batches would multiply its memory.</remarks>
internal sealed class LargeStore(Contenders programs, CancellationToken cancellation)
{
    private const int Values = 500_000, ValueBytes = 4000, Keys = 100_000, Clients = 100;
    private static readonly TimeSpan StepMax = TimeSpan.FromMinutes(20);

    public async Task RunAsync(Comparison table, int round)
    {
        foreach (int side in Comparison.Turns(programs.Sides, round))
        {
            await MeasureAsync(table, side);
        }
    }

    private static ByteString ValueOf(int number)
    {
        ulong[] words = new ulong[ValueBytes / sizeof(ulong)];
        Prng own = new((ulong)number), common = new(ulong.MaxValue);
        int ownWords = number % 2 == 0 ? words.Length / 10 : words.Length;
        for (int i = 0; i < words.Length; i++)
        {
            words[i] = (i < ownWords ? own : common).NextUInt64();
        }

        return ByteString.CopyFrom(MemoryMarshal.AsBytes(words.AsSpan()));
    }

    private async Task MeasureAsync(Comparison table, int side)
    {
        await using ApiSubject subject = new(name => programs.CommandOf(side, name), Topology.StoreAlone, cancellation);
        await subject.StartAsync();
        await FillAsync(subject.StoreUrl).WaitAsync(StepMax, cancellation);
        table.Add("write 2 GB, CPU s", side, subject.Usage.Cpu.TotalSeconds);
        table.Add("memory right after that, MB", side, subject.Usage.ResidentBytes / 1e6);
        table.Add("the same without mapped files, MB", side, subject.AnonymousBytes / 1e6);

        await subject.StopAsync();
        long began = Stopwatch.GetTimestamp();
        await subject.StartAsync();
        await CheckAsync(subject.StoreUrl).WaitAsync(StepMax, cancellation);
        table.Add("start after a kill, s", side, Stopwatch.GetElapsedTime(began).TotalSeconds);
        table.Add("memory at that moment, MB", side, subject.Usage.ResidentBytes / 1e6);
        table.Add("that without mapped files, MB", side, subject.AnonymousBytes / 1e6);

        // The kernel keeps the pages that a process has mapped, so etcd's stay cached.
        using Process evicting = Process.Start(
            "find", [subject.Folder, "-type", "f", "-exec", "dd", "if={}", "iflag=nocache", "count=0", "status=none", ";"]);
        await evicting.WaitForExitAsync(cancellation);
        foreach (string pass in (string[])["a get after the page cache was dropped", "the same get again"])
        {
            double[] micros = await ReadAsync(subject.StoreUrl);
            table.Add($"{pass}: median, µs", side, micros[micros.Length / 2]);
            table.Add($"{pass}: p99, µs", side, micros[micros.Length * 99 / 100]);
        }
    }

    /// <returns>The sorted latencies of one client that reads scattered keys.</returns>
    private async Task<double[]> ReadAsync(string url)
    {
        using LightInvoker connection = new(new Uri(url));
        KV.KVClient store = new(connection);
        double[] micros = new double[2000];
        for (int i = 0; i < micros.Length; i++)
        {
            RangeRequest get = new() { Key = ByteString.CopyFromUtf8($"/large/{i * 7919 % Keys:D6}") };
            long began = Stopwatch.GetTimestamp();
            await store.RangeAsync(get, cancellationToken: cancellation);
            micros[i] = Stopwatch.GetElapsedTime(began).TotalMicroseconds;
        }

        return [.. micros.Order()];
    }

    private async Task FillAsync(string url)
    {
        using LightInvoker connection = new(new Uri(url));
        KV.KVClient store = new(connection);
        ParallelOptions parallel = new() { MaxDegreeOfParallelism = Clients, CancellationToken = cancellation };
        await Parallel.ForAsync(0, Values, parallel, async (number, token) =>
        {
            PutRequest put = new() { Key = ByteString.CopyFromUtf8($"/large/{number % Keys:D6}"), Value = ValueOf(number) };
            await store.PutAsync(put, cancellationToken: token);
        });
    }

    private async Task CheckAsync(string url)
    {
        using GrpcChannel channel = GrpcChannel.ForAddress(url);
        RangeRequest all = new() { Key = ByteString.CopyFromUtf8("/"), RangeEnd = ByteString.CopyFromUtf8("0"), CountOnly = true };
        RangeResponse found = await new KV.KVClient(channel).RangeAsync(all, cancellationToken: cancellation);
        long writes = found.Header.Revision - 1;
        if (found.Count != Keys || writes != Values)
        {
            throw new IOException($"the store came back with {found.Count} of {Keys} keys, and {writes} of {Values} writes");
        }
    }
}
