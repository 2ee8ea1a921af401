using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.OpenApi;
using Kapell.Differential.Api;
using Kapell.Machinery;
using Kapell.Machinery.Protobuf;

namespace Kapell.Control.Tests.Server;

public sealed class ProtobufRoundTripTests
{
    [Fact]
    public void No_value_of_a_sample_of_any_kind_is_lost_in_protobuf()
    {
        ProtobufEncoder encoder = new(BuiltinSchemas.Set);
        Assert.All(Samples.Read(), sample =>
        {
            JsonNode back = JsonNode.Parse(ProtobufDecoder.ToJson(encoder.Enveloped(JsonBytes.Of(sample)), RequestBodies.SchemaOf))!;
            Assert.Empty(Values(sample, "").Except(Values(back, "")));
        });
    }

    // Go's JSON leaves out zeros, so they are not compared.
    private static IEnumerable<string> Values(JsonNode? node, string path) => node switch
    {
        JsonObject fields => fields.SelectMany(f => Values(f.Value, $"{path}.{f.Key}")),
        JsonArray items => items.SelectMany((item, i) => Values(item, $"{path}[{i}]")),
        _ => node?.ToString() is null or "" or "0" or "false" ? [] : [$"{path}={node}"],
    };
}
