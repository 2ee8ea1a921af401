using System.Runtime.InteropServices;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Machinery;

/// <summary>Compares the cursor over unparsed JSON with the runtime's parser.</summary>
public sealed class RawJsonTests
{
    private const string Letters = "{}[]\"\\,: aaaaaaaaaaaaä\n한";

    [Fact]
    public void It_finds_the_same_members_as_the_parser_in_random_documents()
    {
        Prng random = new(7);
        JsonSerializerOptions indented = new() { WriteIndented = true };
        for (int i = 0; i < 1000; i++)
        {
            JsonArray document = new(Value(random, 4));
            foreach (byte[] json in (byte[][])[JsonBytes.Of(document), Encoding.UTF8.GetBytes(document.ToJsonString(indented))])
            {
                Compare(JsonElement.Parse(json), json);
            }
        }
    }

    [Theory]
    [InlineData("")]
    [InlineData("""{"metadata":{},"a":tru}""")]
    [InlineData("""{"metadata":{}""")]
    [InlineData("""{"metadata":{}}}""")]
    public void Validation_refuses_what_the_cursor_must_not_see(string json) =>
        Assert.ThrowsAny<JsonException>(() => RawJson.Validate(Encoding.UTF8.GetBytes(json)));

    private static string Text(Prng random) =>
        string.Concat(Enumerable.Range(0, random.NextInt(0, 30)).Select(_ => Letters[random.NextInt(0, Letters.Length)]));

    private static JsonNode? Value(Prng random, int depth) => random.NextInt(0, depth == 0 ? 4 : 9) switch
    {
        0 => null,
        1 => false,
        2 => random.NextInt(0, 1000),
        3 => Text(random),
        4 or 5 => new JsonArray([.. Enumerable.Range(0, random.NextInt(0, 5)).Select(_ => Value(random, depth - 1))]),
        _ => new JsonObject(Enumerable.Range(0, random.NextInt(0, 5))
            .Select(i => KeyValuePair.Create(Text(random) + i, Value(random, depth - 1)))),
    };

    private static void Compare(JsonElement expected, ReadOnlySpan<byte> json)
    {
        Assert.True(json.SequenceEqual(JsonMarshal.GetRawUtf8Value(expected)), expected.GetRawText());
        Assert.Equal(expected.ValueKind == JsonValueKind.String ? expected.GetString() : "", RawJson.Text(json));
        RawJson cursor = new(json);
        foreach ((string name, JsonElement value) in expected.ValueKind switch
        {
            JsonValueKind.Object => expected.EnumerateObject().Select(static p => (p.Name, p.Value)),
            JsonValueKind.Array => expected.EnumerateArray().Select(static item => ("", item)),
            _ => [],
        })
        {
            Assert.True(cursor.MoveNext());
            Assert.Equal(name, Encoding.UTF8.GetString(cursor.Name));
            Compare(value, cursor.Value);
        }

        Assert.False(cursor.MoveNext());
    }
}
