using System.Text;
using System.Text.Json;
using System.Text.RegularExpressions;
using Kapell.Base;
using Kapell.Differential.Harness;
using Kapell.Machinery;
using Kapell.Machinery.Decoding;
using Kapell.Machinery.Structural;
using Kapell.TestKit;

namespace Kapell.Differential.Languages;

/// <summary>Compares Kapell's versions of Go's formats with Go's standard library, which <c>Data/languages/judge.go</c> calls.</summary>
public sealed class GoJudgeTests(ITestOutputHelper output)
{
    private const string Error = "error";
    private const int SamplesOfPattern = 20;

    [Theory]
    [InlineData("pattern")]
    [InlineData("groups")]
    [InlineData("duration")]
    [InlineData("time")]
    [InlineData("signed")]
    [InlineData("unsigned")]
    [InlineData("quote")]
    [InlineData("base64")]
    [InlineData("json")]
    [InlineData("url")]
    [InlineData("uri")]
    [InlineData("ipv6")]
    [InlineData("mac")]
    public async Task Generated_texts_are_read_and_printed_as_in_Go(string format)
    {
        Assert.SkipUnless(Seeds.Includes(format), "KAPELL_ONLY leaves it out");
        bool isPattern = format is "pattern" or "groups";
        Grammar grammar = new(isPattern ? "patterns" : "formats");
        string Text(string rule, Random random) => Regex.Unescape(grammar.Draw(rule, random));
        string[] Draw(Random random) => isPattern
            ? [grammar.Draw(format, random), .. Enumerable.Range(0, SamplesOfPattern).Select(_ => Text("sample", random))]
            : [Text(format, random)];
        string[][] cases = [.. Seeds.Range(1000).Select(seed => Draw(Seeds.RandomOf(format, seed)))];
        await CompareAsync(format, cases);
    }

    [Fact]
    public async Task Each_known_script_has_the_code_points_that_it_has_in_Go()
    {
        const int CodePointsWithScripts = 0x33000;
        string[] scripts = ["Cyrillic", "Greek", "Han", "Hangul", "Hebrew", "Hiragana", "Katakana", "Latin", "Thai"];
        string[][] chunks = [.. Enumerable.Range(0, CodePointsWithScripts).Where(Rune.IsValid).Select(char.ConvertFromUtf32).Chunk(4096)];
        foreach (string script in scripts)
        {
            await CompareAsync("pattern", [.. chunks.Select(chunk => chunk.Prepend($@"\p{{{script}}}").ToArray())]);
        }
    }

    private async Task CompareAsync(string format, string[][] cases)
    {
        using TestFolder folder = new();
        string file = folder.Write("cases.json", JsonSerializer.Serialize(cases));
        string[] expected = JsonSerializer.Deserialize<string[]>(await TestProcess.RunAsync(Judge(), format, file))!;
        Assert.Equal(cases.Length, expected.Length);
        string[] differences =
        [
            .. from one in cases.Zip(expected)
               let ours = Ours(format, one.First[0], one.First[1..])
               where ours != one.Second
               select $"{format} {GoQuote.Of(one.First[0])} => ours: {ours} Go: {one.Second}",
        ];
        output.WriteLine($"{format}: {cases.Length} texts, {expected.Count(Error.Equals)} refused by Go; {differences.Length} differ");
        Assert.True(differences.Length == 0, string.Join('\n', differences.Distinct().OrderBy(static line => line.Length).Take(20)));
    }

    internal static string Judge()
    {
        string path = Checkout.PathOf("artifacts/go/judge");
        Assert.SkipUnless(File.Exists(path), "needs the Go judge: install micromamba and run eng/install-for-tests slow");
        return path;
    }

    private static string Ours(string format, string text, string[] samples)
    {
        try
        {
            return format switch
            {
                "pattern" => Matching(GoRegex.Compile(text), samples),
                "groups" => Groups(GoRegex.Compile(text), samples),
                "duration" => GoDuration.Format(GoDuration.Parse(text)),
                "time" => KubeTime.TryParse(text, out DateTimeOffset time) ? KubeTime.FormatMicro(time) : Error,
                "signed" => $"{GoNumber.ParseSigned(text)}",
                "unsigned" => $"{GoNumber.ParseUnsigned(text)}",
                "quote" => GoQuote.Of(text),
                "base64" => Base64.FirstFault(text) < 0 ? Base64.Canonical(text) : Error,
                "json" => GoJsonSyntax.FaultOf(Encoding.UTF8.GetBytes(text)) is null ? "valid" : Error,
                "url" => GoUrl.TryParse(text, out GoUrl? u, out _)
                    ? GoQuote.List([u.Scheme, u.Opaque, u.Hostname, u.Port, u.Path, u.EscapedPath, u.RawQuery, u.Fragment]) : Error,
                _ => TextFormats.Fits(format, text) ? "valid" : Error,
            };
        }
        catch (Exception e) when (e is FormatException or OverflowException || e.GetType() == typeof(ArgumentException))
        {
            return Error;
        }
    }

    private static string Matching(Regex pattern, string[] samples)
    {
        string[] matching = Array.FindAll(samples, pattern.IsMatch);
        Assert.Equal(matching, samples.Where(sample => pattern.IsMatch(sample.AsSpan())));
        return string.Concat(matching.Select(GoQuote.Of));
    }

    private static string Groups(Regex pattern, string[] samples) => string.Concat(samples.Select(sample => pattern.Match(sample))
        .Select(static match => GoQuote.List(match.Success ? match.Groups.Values.Select(static group => group.Value) : [])));
}
