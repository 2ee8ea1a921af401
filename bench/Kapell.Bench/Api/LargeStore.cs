using System.Diagnostics;
using System.Runtime.InteropServices;
using System.Text;
using Google.Protobuf;
using Grpc.Core;
using Grpc.Net.Client;
using Kapell.Base;
using Kapell.Bench.Measuring;
using Kapell.Etcd.Protocol;

namespace Kapell.Bench.Api;

/// <summary>
/// Writes 2 GB to a store, kills it and starts it again. Half of the values are versions of pods. The others are random, as encrypted and
/// compressed values are.
/// </summary>
internal sealed class LargeStore(Contenders programs, CancellationToken cancellation)
{
    private const int Values = 500_000, ValueBytes = 4000, Keys = 100_000, ValuesPerCall = 100;
    private static readonly TimeSpan CallMax = TimeSpan.FromMinutes(2);

    public async Task RunAsync(Comparison table, int round)
    {
        foreach (int side in Comparison.Turns(programs.Sides, round))
        {
            await using ApiSubject subject = new(name => programs.CommandOf(side, name), Topology.StoreAlone, cancellation);
            await subject.StartAsync();
            long revision = await FillAsync(subject.StoreUrl);
            table.Add("write 2 GB, CPU s", side, subject.Usage.Cpu.TotalSeconds);
            table.Add("memory then, MB", side, subject.Usage.ResidentBytes / 1e6);

            await subject.StopAsync();
            long began = Stopwatch.GetTimestamp();
            await subject.StartAsync();
            await CheckAsync(subject.StoreUrl, revision);
            table.Add("start after a kill, s", side, Stopwatch.GetElapsedTime(began).TotalSeconds);
            table.Add("memory at that moment, MB", side, subject.Usage.ResidentBytes / 1e6);
        }
    }

    private static ByteString ValueOf(int number, Prng random)
    {
        byte[] value = new byte[ValueBytes];
        if (number % 2 == 0)
        {
            string pod = ApiObjects.Pod(number % Keys) + random.NextUInt64() + ApiObjects.Running;
            Encoding.UTF8.GetBytes(pod.PadRight(ValueBytes), value);
        }
        else
        {
            foreach (ref ulong word in MemoryMarshal.Cast<byte, ulong>(value.AsSpan()))
            {
                word = random.NextUInt64();
            }
        }

        return UnsafeByteOperations.UnsafeWrap(value);
    }

    private CallOptions Limited() => new(deadline: DateTime.UtcNow + CallMax, cancellationToken: cancellation);

    /// <returns>The revision of the last write.</returns>
    private async Task<long> FillAsync(string url)
    {
        using GrpcChannel channel = GrpcChannel.ForAddress(url);
        KV.KVClient store = new(channel);
        Prng random = new(1);
        long revision = 0;
        foreach (int[] numbers in Enumerable.Range(0, Values).Chunk(ValuesPerCall))
        {
            TxnRequest puts = new();
            foreach (int number in numbers)
            {
                PutRequest put = new() { Key = ByteString.CopyFromUtf8($"/large/{number % Keys:D6}"), Value = ValueOf(number, random) };
                puts.Success.Add(new RequestOp { RequestPut = put });
            }

            revision = (await store.TxnAsync(puts, Limited())).Header.Revision;
        }

        return revision;
    }

    private async Task CheckAsync(string url, long revision)
    {
        using GrpcChannel channel = GrpcChannel.ForAddress(url);
        RangeRequest all = new() { Key = ByteString.CopyFromUtf8("/"), RangeEnd = ByteString.CopyFromUtf8("0"), CountOnly = true };
        RangeResponse found = await new KV.KVClient(channel).RangeAsync(all, Limited());
        if (found.Count != Keys || found.Header.Revision != revision)
        {
            throw new IOException($"the store came back with {found.Count} of {Keys} keys, revision {found.Header.Revision} of {revision}");
        }
    }
}
