using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Machinery;
using Kapell.Machinery.Structural;
using Xunit;

namespace Kapell.Kube.Tests.Machinery;

/// <summary>The limits of patterns, and stored ones. Kapell.Differential compares their meaning with Go's.</summary>
public sealed class GoRegexTests
{
    [Theory]
    [InlineData("^[[:print:]]+$", "plain text", true)]
    [InlineData(@"^[\w-.]\pL\p{Han}$", "-é漢", true)]
    [InlineData("^.$", "😀", true)]
    [InlineData(@"a\b", "aé", true)]
    [InlineData(@"(?i)\W", "k", false)]
    [InlineData("^.{1,1000}$", "a", true)]
    [InlineData("^[a-z]{1,1000}/[a-z]{1,1000}$", "a/b", true)]
    public void A_pattern_matches_code_points_by_the_classes_of_RE2(string pattern, string text, bool matches) =>
        Assert.Equal(matches, GoRegex.Compile(pattern).IsMatch(text));

    [Fact]
    public void Nested_counts_take_no_more_steps_than_the_text_times_the_pattern()
    {
        long steps = 0;
        Assert.Equal((0, 800), GoRegex.Find(GoRegex.Compile("^([ab]{1,30}b?){1,30}$"), new string('a', 800), 0, more => steps += more));
        Assert.InRange(steps, 800, 800 * 2000);
    }

    [Fact]
    public void Values_that_take_too_many_steps_together_are_refused_also_under_not()
    {
        const string Schema = """{"type": "array", "items": {"type": "string", "not": {"pattern": "(a?){1000}b"}}}""";
        JsonArray values = [.. Enumerable.Range(0, 100).Select(static _ => JsonValue.Create(new string('a', 1000)))];
        StructuralSchema schema = StructuralSchema.Read(JsonNode.Parse(Schema)!.AsObject());
        List<FieldError> errors = ValueValidation.Validate(values, schema, FieldPath.Root);
        Assert.Contains("matching takes too long", Assert.Single(errors).Body, StringComparison.Ordinal);
    }

    [Fact]
    public void Matches_and_groups_have_their_places_in_the_given_text()
    {
        Regex pair = GoRegex.Compile("(?P<key>.)=(.)");
        Assert.Equal("é:😀:😀 😎:a:a", pair.Replace("😀=é a=😎", "$2:$1:${key}"));
        Assert.Equal([0, 2, 3], GoRegex.Compile("").Matches("😀a").Select(static match => match.Index));
    }

    [Theory]
    [InlineData("(", 60_000, "nests too deeply")]
    [InlineData("*(?i)", 10_000, "nests too deeply")]
    [InlineData("a", 1_000_000, "too large")]
    [InlineData(@"(?i)\pL", 9_000, "too large")]
    [InlineData("[ab]{1000}c", 100, "too large")]
    [InlineData("(b{100}){100}", 1, "invalid repeat count")]
    public void A_deep_long_or_costly_pattern_is_refused(string part, int times, string why)
    {
        string pattern = "a" + string.Concat(Enumerable.Repeat(part, times));
        Assert.Contains(why, Assert.Throws<ArgumentException>(() => GoRegex.Compile(pattern)).Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(@"^\u00E9$", "é")]
    [InlineData("^a{1,1500}$", "aa")]
    [InlineData(@"^\p{IsGreek}\Z", "σ")]
    public void A_stored_pattern_that_RE2_refuses_keeps_its_meaning(string pattern, string text)
    {
        Assert.Throws<ArgumentException>(() => GoRegex.Compile(pattern));
        StructuralSchema schema = StructuralSchema.Read(new JsonObject { ["type"] = "string", ["pattern"] = pattern });
        Assert.Empty(ValueValidation.Validate(text, schema, FieldPath.Root));
        Assert.Single(ValueValidation.Validate("other", schema, FieldPath.Root));
    }
}
