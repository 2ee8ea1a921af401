using Kapell.Base;
using Xunit;

namespace Kapell.Kube.Tests.Core;

public sealed class CountedNounTests
{
    [Theory]
    [InlineData(0, "0 entries")]
    [InlineData(1, "1 entry")]
    [InlineData(2, "2 entries")]
    public void A_noun_agrees_with_its_count(int count, string text) => Assert.Equal(text, CountedNoun.Of(count, "entry", "entries"));

    [Fact]
    public void Most_plurals_have_an_s() =>
    Assert.Equal(("1 pod", "3 pods", "are"), (CountedNoun.Of(1, "pod"), CountedNoun.Of(3, "pod"), CountedNoun.Form(3, "is", "are")));
}
