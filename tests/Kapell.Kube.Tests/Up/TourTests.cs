using System.Text.RegularExpressions;
using Kapell.Cli.Tour;
using Xunit;

namespace Kapell.Kube.Tests.Up;

public partial class TourTests
{
    [Fact]
    public void Each_chapter_has_its_own_name_and_a_right_answer_in_both_languages()
    {
        Assert.Equal(TourCommand.Chapters.Count, TourCommand.Chapters.Select(static c => c.Name).Distinct().Count());
        foreach (Chapter chapter in TourCommand.Chapters)
        {
            ChapterText english = chapter.Text(TourCommand.TextsOf("en")), korean = chapter.Text(TourCommand.TextsOf("ko"));
            Assert.InRange(chapter.Right, 0, english.Choices.Count - 1);
            Assert.Equal(english.Choices.Count, korean.Choices.Count);
            Assert.NotEqual(english.Title, korean.Title);
        }
    }

    /// <summary>A number that appears in only one language's text is missing from the translation.</summary>
    [Fact]
    public void Both_languages_show_the_same_numbers()
    {
        CheckTexts english = TourCommand.TextsOf("en").Checks, korean = TourCommand.TextsOf("ko").Checks;
        Assert.All(typeof(CheckTexts).GetProperties().Where(static p => p.PropertyType == typeof(string)), p =>
            Assert.Equal(Numbers((string)p.GetValue(english)!), Numbers((string)p.GetValue(korean)!)));
    }

    [Theory]
    [InlineData("kapell lab kill a", "kapell|lab|kill|a")]
    [InlineData("sh -c 'kill -9 $(cat x)'", "sh|-c|kill -9 $(cat x)")]
    [InlineData("a  --x=\"b c\"d ''", "a|--x=b cd|")]
    public void A_printed_command_is_split_as_a_shell_does(string line, string words) =>
        Assert.Equal(words.Split('|'), CommandLine.Split(line));

    private static string Numbers(string text) =>
        string.Join(' ', Number().Matches(text).Select(static m => m.Value).Distinct().Order(StringComparer.Ordinal));

    [GeneratedRegex(@"\{\d\}")]
    private static partial Regex Number();
}
