using Kapell.Cel;
using Kapell.Machinery.Structural;
using Xunit;

namespace Kapell.Kube.Tests.Cel;

/// <summary>Tests that CEL cost estimates equal those of kube-apiserver 1.34, so that both accept and reject the same CRDs.</summary>
public sealed class CostTests
{
    private static readonly StructuralSchema Schema = StructuralSchema.Read(YamlObject.Of("""
        {type: object, properties: {s: {type: string, maxLength: 50}, u: {type: string}, n: {type: integer}, l: {type: array, maxItems: 100, items: {type: string, maxLength: 10}},
          o: {type: array, maxItems: 100, items: {type: object, properties: {k: {type: string, maxLength: 20}, v: {type: integer}}}},
          m: {type: object, maxProperties: 40, additionalProperties: {type: string, maxLength: 8}}}}
        """).ToNode());

    [Theory]
    [InlineData("self.s.matches('^[a-z]+$')", 44)]
    [InlineData("self.s.replace('a', 'bb') == 'x'", 43)]
    [InlineData("self.l.join(',') == 'a,b'", 413)]
    [InlineData("self.m.exists(k, k == 'abc' && self.m[k].startsWith('z'))", 403)]
    [InlineData("self.o.all(a, self.o.exists(b, a.k == b.k))", 160603)]
    [InlineData("self.l.map(x, x + x).map(y, y + y).all(z, z.matches('a'))", 4125)]
    [InlineData("sets.contains(self.l, ['a','b'])", 213)]
    [InlineData("quantity(self.s).isGreaterThan(quantity('1'))", 24)]
    public void Estimated_costs_equal_upstreams(string rule, ulong cost) =>
        Assert.Equal(cost, CelProgram.Compile(rule, new Dictionary<string, CelDeclaration> { ["self"] = new(Schema) })
            .EstimateCost(CostScope.Of(Schema)!));
}
