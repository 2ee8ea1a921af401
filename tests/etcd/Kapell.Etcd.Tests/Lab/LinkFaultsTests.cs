using Kapell.Lab.Faults;
using Xunit;

namespace Kapell.Etcd.Tests.Lab;

public sealed class LinkFaultsTests
{
    [Theory]
    [InlineData("a", "b", false)] // within the group
    [InlineData("c", "d", false)] // among the others
    [InlineData("a", "c", true)]
    [InlineData("c", "a", true)]
    public void A_cut_separates_a_group_from_all_others(string from, string to, bool stopped) =>
        Assert.Equal(stopped, new Cut(["a", "b"], OneWay: false).Stops(from, to));

    [Fact]
    public void After_a_one_way_cut_a_machine_receives_but_cannot_send()
    {
        Cut cut = new(["a"], OneWay: true);
        Assert.True(cut.Stops("a", "c"));
        Assert.False(cut.Stops("c", "a"));
    }

    [Fact]
    public void Cuts_accumulate_until_they_are_cleared()
    {
        LinkFaults links = new();
        links.Add(new Cut(["a"], OneWay: false));
        links.Add(new Cut(["b"], OneWay: false));
        Assert.True(links.Stops("a", "b"));
        Assert.Equal(["a is cut off from the others", "b is cut off from the others"], links.Describe().Select(static f => f.Text));
        links.Clear();
        Assert.False(links.Stops("a", "b"));
        Assert.Empty(links.Describe());
    }

    [Fact]
    public void The_delays_of_both_ends_add_up()
    {
        LinkFaults links = new();
        links.SetDelay("a", TimeSpan.FromMilliseconds(50));
        links.SetDelay("b", TimeSpan.FromMilliseconds(20));
        Assert.Equal(70, links.DelayBetween("a", "b").TotalMilliseconds);
        links.SetDelay("a", TimeSpan.Zero);
        Assert.Equal(20, links.DelayBetween("a", "b").TotalMilliseconds);
        Assert.Equal("traffic from and to b takes 20ms longer", Assert.Single(links.Describe()).Text);
    }
}
