using Google.Protobuf;
using Kapell.Machinery.Protobuf;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests the discovery documents in protobuf, read by field numbers with Google's parser.</summary>
public sealed class ProtobufDiscoveryTests
{
    [Theory]
    [InlineData("/api", "APIVersions", "1", "v1")]
    [InlineData("/api", "APIVersions", "2.1", "0.0.0.0/0")]
    [InlineData("/apis", "APIGroupList", "1.2.1", "batch/v1")]
    [InlineData("/apis/autoscaling", "APIGroup", "3.2", "v2")]
    [InlineData("/apis/apps/v1", "APIResourceList", "1", "apps/v1")]
    [InlineData("/apis/apps/v1", "APIResourceList", "2.1", "deployments/scale")]
    [InlineData("/apis/apps/v1", "APIResourceList", "2.3", "Scale")]
    [InlineData("/apis/apps/v1", "APIResourceList", "2.4.1", "deletecollection")]
    [InlineData("/apis/apps/v1", "APIResourceList", "2.5", "deploy")]
    [InlineData("/apis/apps/v1", "APIResourceList", "2.6", "deployment")]
    [InlineData("/apis/apps/v1", "APIResourceList", "2.7", "all")]
    [InlineData("/apis/apps/v1", "APIResourceList", "2.8", "autoscaling")]
    public async Task A_client_that_accepts_only_protobuf_gets_it(string path, string kind, string fields, string value)
    {
        await using TestServer server = await TestServer.StartAsync();
        TestAnswer answer = (await server.Get(path, ("Accept", ProtobufEnvelope.MediaType))).Is(200);
        (_, string sent, ReadOnlyMemory<byte> message) = ProtobufEnvelope.Open(answer.Bytes);
        Assert.Equal((ProtobufEnvelope.MediaType, kind), (answer.Headers.ContentType.ToString(), sent));
        IEnumerable<ByteString> found = fields.Split('.').Select(int.Parse).Aggregate(
            (IEnumerable<ByteString>)[ByteString.CopyFrom(message.Span)], static (all, field) => all.SelectMany(m => Fields(m, field)));
        Assert.Contains(value, found.Select(static text => text.ToStringUtf8()));
    }

    private static IEnumerable<ByteString> Fields(ByteString message, int number)
    {
        using CodedInputStream input = message.CreateCodedInput();
        while (input.ReadTag() is not 0 and var tag)
        {
            if (WireFormat.GetTagFieldNumber(tag) == number)
            {
                yield return input.ReadBytes();
            }
            else
            {
                input.SkipLastField();
            }
        }
    }
}
