using Kapell.Base;
using Kapell.Cli;
using Xunit;

namespace Kapell.Kube.Tests.Up;

public sealed class HelpTests
{
    [Theory]
    [InlineData("statsu", "status")]
    [InlineData("donw", "down")]
    [InlineData("apisever", "apiserver")]
    [InlineData("xyz", null)]
    public void A_typing_mistake_leads_to_the_command(string typed, string? meant) =>
    Assert.Equal(meant, Closest.To(typed, HelpText.Commands));

    [Fact]
    public void An_unknown_flag_names_the_one_that_was_meant()
    {
        FlagSet flags = new("kapell up", "test");
        flags.Bool("offline", false, "");
        Assert.Equal(("unknown flag: --ofline", "--offline"),
            (Assert.Throws<FlagException>(() => flags.Parse(["--ofline"])) is var e ? e.Message : "", e.Meant));
    }

    [Fact]
    public void Long_lines_break_between_words_and_keep_their_indentation()
    {
        using StringWriter output = new() { NewLine = "\n" };
        using WrappedHelp help = new(output, 20);
        help.Write("short\n    one two three four five\n    https://example.com/a/long/one\n");
        help.Flush();
        Assert.Equal("short\n    one two three\n    four five\n    https://example.com/a/long/one\n", output.ToString());
    }
}
