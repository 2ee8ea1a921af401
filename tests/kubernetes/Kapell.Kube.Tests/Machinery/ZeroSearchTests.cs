using System.Text;
using System.Text.Json.Nodes;
using Kapell.Machinery;
using Kapell.Machinery.Decoding;
using Kapell.Machinery.Schemas;
using Xunit;

namespace Kapell.Kube.Tests.Machinery;

public sealed class ZeroSearchTests
{
    [Fact]
    public void A_single_omitted_zero_is_found_in_every_kind()
    {
        RandomObjects objects = new(seed: 2);
        int found = 0;
        foreach (TypeSchema kind in RandomObjects.Kinds.SelectMany(static kind => Enumerable.Repeat(kind, 5)))
        {
            JsonObject stored = objects.Next(kind);
            ZeroFields.Drop(stored, kind.OpenValue);
            for (int variant = 0; variant < 20; variant++)
            {
                objects.Vary();
                bool isFound = ZeroFields.AreIn(JsonBytes.Of(stored), kind.OpenValue);
                Assert.Equal(ZeroFields.Drop(stored, kind.OpenValue), isFound);
                found += isFound ? 1 : 0;
            }
        }

        Assert.InRange(found, 300, int.MaxValue);
    }

    [Theory]
    [InlineData("""{"spec":{"priority":0,"hostname":"web"}}""", false)]
    [InlineData("""{"status":{"containerStatuses":[{"ready":false,"imageID":"","user":{"linux":{"uid":0}}}]}}""", false)]
    [InlineData("""{"metadata":{"managedFields":[{"fieldsV1":{"f:failureThreshold":{}}}]}}""", false)]
    [InlineData("""{"spec":{"priority":0,"hostNetwork":false}}""", true)]
    [InlineData("""{"spec":{"priority":0,"hostNetwork" :false}}""", true)]
    [InlineData("""{"spec":{"containers":[{"ports":[{"hostPort": 0 }]}]}}""", true)]
    [InlineData("""{"kind":""}""", true)]
    [InlineData("""{"spec":{"priority":0,"host\u004eetwork":false}}""", true)]
    public void A_zero_that_Go_keeps_needs_no_walk(string pod, bool needsWalk) => Assert.Equal(needsWalk,
        ZeroSearch.MayFind(Encoding.UTF8.GetBytes(pod), RandomObjects.Kind("Pod").OpenValue));
}
