using System.Text.Json.Nodes;
using System.Text.Json.Serialization;
using Kapell.Client.Models;
using Kapell.Machinery.Structural;
using Xunit;

namespace Kapell.Libraries.Tests;

public sealed class UnknownFieldTests
{
    [Theory]
    [InlineData("b:2:x a:1:y", "a:1 b:2", "a:9 b:2", "a:9:y b:2:x")] // the view is sorted
    [InlineData("a:1:x", "a:1", "a:2 b:3", "a:2:x b:3")] // one item is edited, and one added
    [InlineData("a:1:x b:2:y", "a:1 b:2", "b:5", "b:5:y")] // one is removed, and one edited
    [InlineData("a:1:x b:1:y", "a:1 b:1", "b:1 c:1", "b:1:y c:1")] // one is removed, and a similar one added
    [InlineData("a:1:x b:2:y", "a:1 b:2", "b:2 a:3", "b:2:y a:3:x")] // one is edited and moved
    public void A_hidden_field_stays_with_its_item(string whole, string before, string after, string expected) =>
        Assert.Equal(List(expected).ToJsonString(), UnknownFields.Carry(List(whole), List(before), List(after))!.ToJsonString());

    [Theory]
    [InlineData("object", 1)]
    [InlineData("string", 0)]
    [InlineData("array", 0)]
    public void A_new_property_may_prune_what_was_kept_as_unknown(string type, int dropped)
    {
        static JsonObject Definition(string properties) => JsonNode.Parse($$"""
            { "spec": { "versions": [{ "name": "v1", "schema": { "openAPIV3Schema":
              { "type": "object", "{{Definitions.KeepsUnknown}}": true, "properties": {{properties}} } } }] } }
            """)!.AsObject();
        Assert.Equal(dropped, DefinitionChange.Dropped(Definition("{}"), Definition($$"""{ "v": { "type": "{{type}}" } }""")).Count);
    }

    [Fact]
    public void A_value_that_is_not_sent_when_it_is_false_is_named()
    {
        ModelJson json = new(ModelJson.Reflected());
        Assert.StartsWith("Toggle.isOn is not sent", Assert.Single(ModelCheck.Demand(json.InfoOf<Toggle>(), isStrict: false)));
    }

    private static JsonArray List(string items) => new([.. items.Split(' ').Select(static item =>
        new JsonObject(
            item.Split(':').Zip(["host", "port", "hidden"], static (value, name) => KeyValuePair.Create(name, (JsonNode?)value))))]);

    private sealed record Toggle([property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)] bool IsOn = true);
}
