using System.Buffers.Binary;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.OpenApi;
using Kapell.Machinery.Protobuf;
using Xunit;
using static Kapell.Kube.Tests.Machinery.WireBytes;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests responses to clients that accept only protobuf.</summary>
public class ProtobufAnswerTests
{
    private const string Maps = "/api/v1/namespaces/default/configmaps";
    private static readonly (string, string) Protobuf = ("Accept", ProtobufEnvelope.MediaType);

    [Fact]
    public void An_object_is_encoded_with_its_field_numbers()
    {
        string name = new('n', 200); // the length needs a two-byte varint
        byte[] json = Encoding.UTF8.GetBytes(
            $$$"""{"kind":"Scale","apiVersion":"autoscaling/v1","metadata":{"name":"{{{name}}}"},"spec":{"replicas":-1}}""");
        Assert.Equal(Enveloped("autoscaling/v1", "Scale", [.. Bytes(1, Text(1, name)), .. Bytes(2, Number(1, -1))]),
            new ProtobufEncoder(BuiltinSchemas.Set).Enveloped(json).ToArray());
    }

    [Fact]
    public async Task Objects_lists_and_errors_come_as_protobuf()
    {
        await using TestServer server = await TestServer.StartAsync();
        TestAnswer created = (await server.Post(Maps, """{"metadata":{"name":"a"},"data":{"k":"ä"}}""", Protobuf)).Is(201);
        Assert.Equal(ProtobufEnvelope.MediaType, created.Headers.ContentType);
        Assert.True(JsonNode.DeepEquals((await server.Get(Maps + "/a")).Json, Decode(created.Bytes)));

        (await server.Post(Maps, $$$"""{"metadata":{"name":"b"},"data":{"k":"{{{new string('x', 200_000)}}}"}}""")).Is(201);
        JsonObject list = Decode((await server.Get(Maps, Protobuf)).Is(200).Bytes);
        Assert.Equal("ConfigMapList", (string?)list["kind"]);
        Assert.Equal([1, 200_000], list["items"]!.AsArray().Select(static i => ((string)i!["data"]!["k"]!).Length));

        Assert.Equal("NotFound", (string?)Decode((await server.Get(Maps + "/c", Protobuf)).Is(404).Bytes)["reason"]);
    }

    [Fact]
    public async Task A_watch_sends_each_event_with_a_length_prefix()
    {
        await using TestServer server = await TestServer.StartAsync();
        TestAnswer created = (await server.Post(Maps, """{"metadata":{"name":"a"}}""", Protobuf)).Is(201);
        // The loop below can use up the watch's timeouts within a millisecond, so the watch cache must have the object first.
        await server.Until(() => server.Get(Maps + "?resourceVersion=0"), static a => Task.FromResult(a.Text.Contains("\"a\"")));
        Task<TestAnswer> watch = server.Get(Maps + "?watch=1&timeoutSeconds=1", Protobuf);
        while (!watch.IsCompleted)
        {
            server.Time.Advance(TimeSpan.FromMilliseconds(100));
            await server.Get(Maps + "/a");
        }

        TestAnswer events = (await watch).Is(200);
        Assert.Equal(ProtobufEnvelope.MediaType + ";stream=watch", events.Headers.ContentType);
        Assert.Equal(events.Bytes.Length - 4, BinaryPrimitives.ReadInt32BigEndian(events.Bytes));
        Assert.Equal([.. Text(1, "ADDED"), .. Bytes(2, Bytes(1, created.Bytes))], events.Bytes[4..]);
    }

    [Theory]
    [InlineData(ProtobufEnvelope.MediaType + ", application/json", 200, ProtobufEnvelope.MediaType)]
    [InlineData(ProtobufEnvelope.MediaType + ";q=0.5, application/json", 200, "application/json")]
    [InlineData("application/json, " + ProtobufEnvelope.MediaType, 200, "application/json")]
    [InlineData(ProtobufEnvelope.MediaType + ";as=PartialObjectMetadataList;g=meta.k8s.io;v=v1, */*", 200, ProtobufEnvelope.MediaType)]
    [InlineData(ProtobufEnvelope.MediaType + ";as=Table;g=meta.k8s.io;v=v1", 406, "application/json")]
    public async Task The_clients_order_decides_and_tables_have_no_protobuf_form(string accept, int code, string type)
    {
        await using TestServer server = await TestServer.StartAsync();
        (await server.Post(Maps, """{"metadata":{"name":"a"}}""")).Is(201);
        Assert.Equal(type, (await server.Get(Maps, ("Accept", accept))).Is(code).Headers.ContentType);
    }

    private static JsonObject Decode(byte[] body) => JsonNode.Parse(ProtobufDecoder.ToJson(body, RequestBodies.SchemaOf))!.AsObject();
}
