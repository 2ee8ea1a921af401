using System.Text;
using System.Text.Json;
using Kapell.Base;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Machinery;

/// <summary>Checks with the runtime's reader that a shape accepts only valid JSON with the model's tokens.</summary>
public sealed class JsonShapeTests
{
    private const string Model = """{"name":"web-1","k:{\"a\":1}":["","x\"\\y\u00e4",10,"zz"],"ip":"10.0.0.1"}""";

    [Fact]
    public void A_damaged_document_matches_only_if_just_its_strings_differ()
    {
        const string Letters = "\"\"\\\n,:}]a0";
        JsonShape shape = new();
        shape.Learn(Encoding.UTF8.GetBytes(Model));
        Prng random = new(3);
        int matches = 0;
        for (int i = 0; i < 100_000; i++)
        {
            string text = Model;
            for (int edits = random.NextInt(1, 4); edits > 0; edits--)
            {
                int at = random.NextInt(0, text.Length + 1), end = Math.Min(text.Length, at + random.NextInt(0, 4));
                text = text[..at] + new string(Letters[random.NextInt(0, Letters.Length)], random.NextInt(0, 3)) + text[end..];
            }

            if (shape.Matches(Encoding.UTF8.GetBytes(text)))
            {
                Assert.Equal(Tokens(Model), Tokens(text));
                matches++;
            }
        }

        Assert.InRange(matches, 3000, 20_000);
    }

    [Theory]
    [InlineData("web-1", "a-much-longer-name", true)]
    [InlineData("10.0.0.1", "1", true)]
    [InlineData("web-1", "", false)]
    [InlineData("name", "nome", false)]
    [InlineData(",10,", ",0,", false)]
    public void A_new_zero_or_name_never_matches(string old, string replacement, bool matches)
    {
        JsonShape shape = new();
        shape.Learn(Encoding.UTF8.GetBytes(Model));
        Assert.Equal(matches, shape.Matches(Encoding.UTF8.GetBytes(Model.Replace(old, replacement))));
    }

    [Theory]
    [InlineData("")]
    [InlineData("""{"a":"b" """)]
    [InlineData("""{"a":"b"}}""")]
    public void An_invalid_document_is_no_model(string json)
    {
        JsonShape shape = new();
        Assert.ThrowsAny<JsonException>(() => shape.Learn(Encoding.UTF8.GetBytes(json)));
        Assert.False(shape.Matches(Encoding.UTF8.GetBytes(json)));
    }

    private static string Tokens(string json)
    {
        List<string> tokens = [];
        for (Utf8JsonReader reader = new(Encoding.UTF8.GetBytes(json)); reader.Read();)
        {
            tokens.Add(reader.TokenType == JsonTokenType.String ? "text" : Encoding.UTF8.GetString(reader.ValueSpan));
        }

        return string.Join(' ', tokens);
    }
}
