using Google.Protobuf;
using Kapell.Base;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Server.Services;
using Kapell.Mvcc;
using Kapell.Sim.World;

namespace Kapell.Sim.Life;

/// <summary>One seed of clients that rewrite, create and delete keys near the quota, on the product's store and quota policy.</summary>
internal sealed class QuotaRun(ulong seed, MvccStore store)
{
    private const int Quota = 1 << 20;
    private const int Steps = 500;
    private const int StepMilliseconds = 200;
    private const int InFlightMax = 4;
    private const int WaitStepsMax = 30;

    private static readonly byte[] Zeros = new byte[2 * QuotaPolicy.LargeBytes];

    private readonly Prng _random = new(seed ^ 0xF011);
    private readonly QuotaPolicy _policy = new(Quota, [ByteString.CopyFromUtf8("lease/")]);
    private readonly Queue<(PutRequest Put, WriteCost Cost)> _inFlight = new();
    private readonly Dictionary<ByteString, int> _sizes = [];
    private int _step;
    private int _refused;

    /// <returns>The number of writes that a full store has refused.</returns>
    /// <exception cref="SimulationFailedException">An invariant was violated.</exception>
    public static int Of(ulong seed)
    {
        using MvccStore store = new();
        return new QuotaRun(seed, store).Run();
    }

    private static PutRequest Put(string key, int bytes) =>
        new() { Key = ByteString.CopyFromUtf8(key), Value = UnsafeByteOperations.UnsafeWrap(Zeros.AsMemory(0, bytes)) };

    private int Run()
    {
        int keys = _random.NextInt(1, 100);
        while (_step < Steps)
        {
            PutRequest put = Put($"object/{_random.NextInt(0, keys)}", _random.NextInt(1, Zeros.Length));
            for (int waited = 0; Offer(put) == QuotaVerdict.Wait; waited++)
            {
                Require(waited < WaitStepsMax, "a write waits for a compaction that does not come");
                Step();
            }

            Step();
            if (_random.Chance(0.05) && _sizes.Remove(put.Key))
            {
                store.BeginWrite();
                store.DeleteRange(put.Key.Span, [], null);
                store.EndWrite();
            }
        }

        return _refused;
    }

    private QuotaVerdict Offer(PutRequest put)
    {
        QuotaVerdict verdict = QuotaVerdict.Admit;
        if (!_policy.TryAdmitUnmeasured(store.LiveBytes, put.CalculateSize(), out WriteCost cost))
        {
            if (_policy.TakeCompaction(store, _step * StepMilliseconds) is { } revision)
            {
                store.Compact(revision);
            }

            verdict = _policy.Judge(store, put, put.CalculateSize(), out cost);
        }

        if (verdict == QuotaVerdict.Admit)
        {
            _inFlight.Enqueue((put, cost));
        }
        else if (verdict == QuotaVerdict.Refuse)
        {
            _refused++;
            long needed = _sizes.Values.Sum() + _inFlight.Sum(static w => w.Cost.Bytes) + put.Value.Length;
            Require(needed > Quota * 0.95, $"history has filled the store: a write is refused at {needed} bytes of data");
        }

        return verdict;
    }

    private void Step()
    {
        _step++;
        Require(Offer(Put($"lease/{_step / 50}", _random.NextInt(100, 110))) == QuotaVerdict.Admit, "a lease is not renewed");
        for (int left = _random.NextInt(0, InFlightMax); _inFlight.Count > left;)
        {
            (PutRequest put, WriteCost cost) = _inFlight.Dequeue();
            store.BeginWrite();
            store.Put(put.Key.Span, put.Value.Span, lease: 0);
            store.EndWrite();
            _sizes[put.Key] = put.Value.Length;
            _policy.End(cost);
        }

        store.Maintain(1000);
        Require(store.LiveBytes < Quota * 1.5, $"the store has grown to {store.LiveBytes} bytes");
    }

    private void Require(bool holds, string otherwise)
    {
        if (!holds)
        {
            throw new SimulationFailedException(seed, _step * StepMilliseconds * 1000L, otherwise);
        }
    }
}
