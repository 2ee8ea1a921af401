using System.Text.Json.Nodes;
using Kapell.Kinds;
using Kapell.Machinery.Structural;
using Xunit;

namespace Kapell.Kube.Tests.Cel;

/// <summary>Tests rules on values that only Kubernetes' schemas accept. The verdicts on creation are kube-apiserver 1.34.3's.</summary>
public sealed class StrictReadingTests
{
    private const string Integer = "{type: integer}", Bytes = "{type: string, format: byte}", List = $"{{type: array, items: {Integer}}}";

    [Theory]
    [InlineData(Integer, "1.0", "has(self.a)", false)]
    [InlineData(Integer, "1e0", "self == self", false)]
    [InlineData(Integer, "1.0", "self.a == self.a || true", true)]
    [InlineData("{x-kubernetes-int-or-string: true}", "1.0", "has(self.a)", false)]
    [InlineData(List, "[1.0]", "size(self.a) == 1", true)]
    [InlineData(Bytes, "\"+/+/\"", "size(self.a) == 3", true)] // Upstream cannot decode this valid base64.
    [InlineData(Bytes, "\"YQ==\"", "has(self.a)", true)]
    [InlineData(Integer, "1", "!(self == dyn(true))", false)]
    [InlineData(List, "[1]", "!(self.a == dyn({'b': 1}))", false)]
    [InlineData(List, "[1]", "[self.a] != [dyn(1)]", false)]
    [InlineData(List, "[1]", "self.a != dyn(true) && !(dyn(true) == self.a) && !(self.a == dyn(null)) && !(self.a in [dyn(1)])", true)]
    public void A_new_object_gets_upstreams_verdict_and_a_stored_one_stays_editable(string field, string value, string rule, bool passes)
    {
        StructuralSchema schema = StructuralSchema.Read(YamlObject.Of(
            $$"""{type: object, properties: {a: {{field}}, b: {{Integer}} }, x-kubernetes-validations: [{rule: "{{rule}}"}]}""").ToNode());
        JsonObject sent = new() { ["a"] = JsonNode.Parse(value) };
        WholeNumbers.Normalize(sent, remembers: true);
        CustomRules rules = new(schema);
        Assert.Equal(passes, rules.Check(sent, null, schema) is []);

        JsonObject stored = sent.DeepClone().AsObject(), edited = sent.DeepClone().AsObject();
        edited["b"] = 1;
        Assert.Empty(rules.Check(edited, stored, schema));
    }
}
