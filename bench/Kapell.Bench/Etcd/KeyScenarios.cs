using Google.Protobuf;
using Kapell.Bench.Measuring;
using Kapell.Etcd.Protocol;

namespace Kapell.Bench.Etcd;

/// <summary>Base class of the scenarios that call etcd's KV service, with one gRPC client per load client.</summary>
internal abstract class KeyScenario(string target, BenchOptions options) : IScenario
{
    public LatencyRecorder? Deliveries => null;

    protected BenchOptions Options => options;

    protected EtcdConnections Etcd { get; } = new(target, options);

    protected KV.KVClient[] Clients { get; private set; } = [];

    public Task PrepareAsync(CancellationToken cancellation)
    {
        Clients = Etcd.ForClients(options.Clients.Value, static c => new KV.KVClient(c));
        return FillAsync(cancellation);
    }

    public abstract Task RunAsync(int client, long number, CancellationToken cancellation);

    public ValueTask DisposeAsync()
    {
        Etcd.Dispose();
        return ValueTask.CompletedTask;
    }

    /// <summary>Writes the keys that the operations need before the run.</summary>
    protected virtual Task FillAsync(CancellationToken cancellation) => Etcd.FillAsync(cancellation);
}

internal sealed class PutScenario(string target, BenchOptions options) : KeyScenario(target, options)
{
    protected override Task FillAsync(CancellationToken cancellation) => Task.CompletedTask;

    public override async Task RunAsync(int client, long number, CancellationToken cancellation) =>
        await Clients[client].PutAsync(
            new PutRequest { Key = Etcd.Key(number), Value = Etcd.Value }, cancellationToken: cancellation);
}

internal sealed class RangeScenario(string target, BenchOptions options, bool serializable) : KeyScenario(target, options)
{
    public override async Task RunAsync(int client, long number, CancellationToken cancellation) =>
        await Clients[client].RangeAsync(
            new RangeRequest { Key = Etcd.Key(number), Serializable = serializable }, cancellationToken: cancellation);
}

internal sealed class ListScenario(string target, BenchOptions options) : KeyScenario(target, options)
{
    public override async Task RunAsync(int client, long number, CancellationToken cancellation) =>
        await Clients[client].RangeAsync(
            new RangeRequest { Key = Etcd.Prefix, RangeEnd = Etcd.PrefixEnd, Limit = Options.RangeLimit.Value },
            cancellationToken: cancellation);
}

/// <summary>Updates a key by compare-and-swap, as kube-apiserver does: put if the mod revision matches, otherwise read.</summary>
internal sealed class TxnScenario(string target, BenchOptions options) : KeyScenario(target, options)
{
    private readonly long[] _revisions = new long[options.Clients.Value];
    private ByteString[] _keys = [];

    protected override async Task FillAsync(CancellationToken cancellation)
    {
        // Each client has its own key, so a failed comparison means a fault and never contention.
        _keys = [.. Enumerable.Range(0, Options.Clients.Value).Select(i =>
            ByteString.CopyFromUtf8(Etcd.Key(i % Etcd.KeyCount).ToStringUtf8() + "-" + i))];
        for (int i = 0; i < _keys.Length; i++)
        {
            PutResponse put = await Clients[i].PutAsync(
                new PutRequest { Key = _keys[i], Value = Etcd.Value }, cancellationToken: cancellation);
            _revisions[i] = put.Header.Revision;
        }
    }

    public override async Task RunAsync(int client, long number, CancellationToken cancellation)
    {
        ByteString key = _keys[client];
        TxnRequest request = new()
        {
            Compare =
            {
                new Compare
                {
                    Key = key,
                    Target = Compare.Types.CompareTarget.Mod,
                    Result = Compare.Types.CompareResult.Equal,
                    ModRevision = _revisions[client],
                },
            },
            Success = { new RequestOp { RequestPut = new PutRequest { Key = key, Value = Etcd.Value } } },
            Failure = { new RequestOp { RequestRange = new RangeRequest { Key = key } } },
        };
        TxnResponse response = await Clients[client].TxnAsync(request, cancellationToken: cancellation);
        if (!response.Succeeded)
        {
            long found = response.Responses[0].ResponseRange.Kvs.FirstOrDefault()?.ModRevision ?? 0;
            throw new HttpRequestException($"the comparison failed: expected revision {_revisions[client]}, found {found}");
        }

        _revisions[client] = response.Header.Revision;
    }
}
