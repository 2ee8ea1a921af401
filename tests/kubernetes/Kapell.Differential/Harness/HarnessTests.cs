using System.Text.Json.Nodes;

namespace Kapell.Differential.Harness;

public sealed class HarnessTests
{
    [Fact]
    public async Task Shrinking_leaves_the_items_that_the_difference_needs() => Assert.Equal(
        [3, 17],
        await Shrinker.ShrinkAsync([.. Enumerable.Range(0, 25)], static rest => Task.FromResult(rest.Contains(3) && rest.Contains(17))));

    [Fact]
    public void Differences_are_found_on_either_side() => Assert.Equal(
        [".a[1] ours: 2 upstream: 3", ".b ours: null upstream: true"],
        JsonDifference.Between(JsonNode.Parse("""{"a":[1,2]}"""), JsonNode.Parse("""{"a":[1,3],"b":true}""")).Select(static d => $"{d}"));

    [Fact]
    public void A_reason_holds_only_in_its_section()
    {
        Intended intended = new("API", ["[API]", "A gate", "  ^one", "[kubelet]", "Another gate", "  ^two"]);
        Assert.True(intended.Explains("one field"));
        Assert.False(intended.Explains("two fields"));
    }
}
