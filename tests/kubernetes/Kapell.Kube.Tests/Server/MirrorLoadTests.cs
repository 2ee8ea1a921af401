using System.Text;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Storage;
using Kapell.Etcd.Client;
using Kapell.Machinery;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Server;

public sealed class MirrorLoadTests
{
    [Fact]
    public async Task A_list_during_a_slow_start_waits_for_the_one_load_of_all_pages()
    {
        using CancellationTokenSource ending = new();
        using ServerMeter meter = new();
        await using MemoryEtcd etcd = new();
        string[] names = [.. Enumerable.Range(10_000, 4500).Select(static i => $"a{i}")];
        await etcd.TxnAsync(new EtcdTxn([], [.. names.Select(static name => new EtcdPut(Encoding.UTF8.GetBytes("/registry/pods/a/" + name),
            Encoding.UTF8.GetBytes($$"""{"metadata":{"name":"{{name}}","namespace":"a"} }""")))], []), ending.Token);
        FakeTimeProvider time = new();
        ResourceSet kinds = new(BuiltinResources.All);
        EtcdStorage storage = new(etcd, "/registry", new LeaseManager(etcd, time, 60), TimeSpan.FromHours(1),
            new StorageMetrics(meter, time), time, null, new(time));
        StoreMirror mirror = new(storage, kinds, time, NullLogger.Instance);

        long requests = etcd.Requests;
        Task<ObjectList> listing = new ObjectStore(storage, mirror, time).ListAsync(kinds.Find("", "pods")!, "", ending.Token);
        time.Advance(TimeSpan.FromMinutes(1));
        Assert.Equal(requests, etcd.Requests);
        Task running = mirror.RunAsync(ending.Token);
        Assert.Equal(names, (await listing).Items.Select(static pod => pod.Name));
        await ending.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => running);
    }

    [Fact]
    public async Task Zeros_are_dropped_from_each_of_several_similar_values()
    {
        using ServerMeter meter = new();
        await using MemoryEtcd etcd = new();
        FakeTimeProvider time = new();
        EtcdStorage storage = new(etcd, "/registry", new LeaseManager(etcd, time, 60), null, new StorageMetrics(meter, time), time);
        JsonShape shape = new();
        foreach (string node in (string[])["a", "", "", "b", "c"])
        {
            byte[] value = Encoding.UTF8.GetBytes($$"""{"metadata":{},"spec":{"nodeName":"{{node}}"} }""");
            StoredObject read = storage.Open("pods", "a/p", default(EtcdEntry) with { Value = value }, shape);
            Assert.Equal(node.Length > 0, read.ToNode()["spec"].Has("nodeName"));
        }
    }
}
