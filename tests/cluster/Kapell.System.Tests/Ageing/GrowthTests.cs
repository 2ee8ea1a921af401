using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests.Ageing;

[Trait(Suite.Name, Suite.Quick)]
public sealed class GrowthTests
{
    [Fact]
    public void A_leak_is_growth_but_a_warm_up_and_a_sawtooth_are_not()
    {
        Dictionary<string, long>[] samples = [.. Enumerable.Range(0, 60).Select(static minute => new Dictionary<string, long>
        {
            ["files leaked"] = 100 + minute,
            ["files cached"] = 100 * Math.Min(minute, 10),
            ["files collected"] = 100 * (minute % 7),
        })];
        Assert.Equal(["files leaked grew from 115 to 145"], Growth.Find(samples));
    }
}
