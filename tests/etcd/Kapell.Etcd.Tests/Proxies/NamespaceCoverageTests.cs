using Google.Protobuf;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Proxy.Forwarding;
using Xunit;

namespace Kapell.Etcd.Tests.Proxies;

/// <summary>Tests that <c>grpc-proxy --namespace</c> confines every call that reads or writes keys.</summary>
public sealed class NamespaceCoverageTests
{
    private static readonly IReadOnlyDictionary<string, MessageView> Views = new KeyNamespace("n/").Views();

    [Fact]
    public void Every_method_of_the_KV_service_that_names_keys_is_prefixed() =>
        Assert.Equal(["Compact"],
            KV.Descriptor.Methods.Select(static m => m.Name).Where(static m => !Views.ContainsKey($"/etcdserverpb.KV/{m}")));

    [Fact]
    public void RangeStream_reads_only_the_namespace_and_strips_the_prefix()
    {
        MessageView view = Views["/etcdserverpb.KV/RangeStream"];
        RangeRequest all = new() { Key = ByteString.CopyFrom(0), RangeEnd = ByteString.CopyFrom(0) };
        RangeRequest sent = RangeRequest.Parser.ParseFrom(view.Request(all.ToByteArray()));
        Assert.Equal(("n/\0", "n0"), (sent.Key.ToStringUtf8(), sent.RangeEnd.ToStringUtf8()));

        RangeStreamResponse chunk = new() { RangeResponse = new() { Kvs = { new KeyValue { Key = ByteString.CopyFromUtf8("n/a") } } } };
        RangeStreamResponse received = RangeStreamResponse.Parser.ParseFrom(view.Response(chunk.ToByteArray()));
        Assert.Equal("a", Assert.Single(received.RangeResponse.Kvs).Key.ToStringUtf8());
    }
}
