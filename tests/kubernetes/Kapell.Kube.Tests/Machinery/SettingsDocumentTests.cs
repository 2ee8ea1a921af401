using System.Text;
using System.Text.Json.Nodes;
using Kapell.Machinery;
using Kapell.Machinery.Settings;
using Xunit;

namespace Kapell.Kube.Tests.Machinery;

public sealed class SettingsDocumentTests
{
    private const string Plain = "# mine\nname: Jürgen\nrules:\n- level: None\n  users: [a]\n";

    private static readonly SettingsShape Shape = SettingsShape.Of(
        "{name: string, enabled: bool, count: int, wait: duration, labels: {'*': string}, rules: [{level: None|All, users: [string]}]}");

    public static TheoryData<byte[]> Saved => new(Contents);

    private static IEnumerable<byte[]> Contents =>
    [
        [0xEF, 0xBB, 0xBF, .. Encoding.UTF8.GetBytes(Plain)], [0xFF, 0xFE, .. Encoding.Unicode.GetBytes(Plain.ReplaceLineEndings("\r\n"))],
        [0xFE, 0xFF, .. Encoding.BigEndianUnicode.GetBytes(Plain)], Encoding.UTF8.GetBytes(Plain.ReplaceLineEndings("\r")),
        Encoding.UTF8.GetBytes("---\n" + Plain.TrimEnd() + "  \n...\n"),
        "{\r\n\t\"name\": \"J\\u00fcrgen\",\r\n\t\"rules\": [\r\n\t\t{\"level\":\"None\",\t\"users\":[\"a\"]}\r\n\t]\r\n}"u8.ToArray(),
        "name: Jürgen\nrules: [{<<: &base {level: None}, users: [a]}]"u8.ToArray(),
    ];

    [Theory]
    [MemberData(nameof(Saved))]
    public void A_file_reads_the_same_however_it_was_saved(byte[] content) =>
        Assert.True(JsonNode.DeepEquals(Read(Plain), SettingsDocument.Parse("f", content).Read(Shape)));

    [Fact]
    public void Scalars_follow_YAML_1_1_and_null_is_absent()
    {
        JsonObject file = Read("enabled: On\ncount: 1e3\nrules: null\nname: ~");
        Assert.Equal((true, 1000, false, false), (file.Bool("enabled"), file.Long("count"), file.Has("rules"), file.Has("name")));
    }

    [Theory]
    [InlineData("rules:\n- level: None\n  users: one", "f: line 3: rules[0].users: must be a list, not a string")]
    [InlineData("rules:\n- level: none", "f: line 2: rules[0].level: \"none\" is not one of None, All")]
    [InlineData("rules:\n- one", "f: line 2: rules[0]: must be an object, not a string")]
    [InlineData("rules: [null]", "f: line 1: rules[0]: must be an object, and is empty")]
    [InlineData("\nname: 12345", "f: line 2: name: must be a string, not a number; put it in quotes")]
    [InlineData("enabled: 'true'\ncount: 1.5",
        "f: line 1: enabled: must be true or false, not a string; line 2: count: must be a 64-bit integer")]
    [InlineData("wait: 30", "f: line 1: wait: must be a duration such as 30s, not a number")]
    [InlineData("labels: {a: [b]}", "f: line 1: labels.a: must be a string, not a list")]
    [InlineData("enabeld: true", "f: line 1: enabeld: unknown field; did you mean enabled?")]
    [InlineData("name: a\nname: b", "f: line 2: key \"name\" already set in map: duplicate key; remove one")]
    [InlineData("name: a\nlabels:\n\ta: b", "f: line 3: found a tab where only spaces may indent")]
    [InlineData("[a]", "f: must be an object, not a list")]
    public void A_mistake_is_refused_with_file_line_and_field(string yaml, string message) =>
        Assert.Equal(message, Assert.Throws<FormatException>(() => Read(yaml)).Message);

    [Fact]
    public void A_tolerant_reader_warns_of_unknown_and_duplicate_fields_and_still_refuses_a_wrong_type()
    {
        List<string> warnings = [];
        Assert.Equal("b", Read("name: a\nname: b\nother: 1", warnings.Add).Text("name"));
        Assert.Equal(2, warnings.Count);
        Assert.Throws<FormatException>(() => Read("rules: one", warnings.Add));
    }

    [Fact]
    public void An_endless_file_is_refused() => Assert.Equal(
        "/dev/zero: larger than 16 MiB", Assert.Throws<FormatException>(() => SettingsDocument.Load("/dev/zero", File.OpenRead)).Message);

    private static JsonObject Read(string yaml, Action<string>? warn = null) =>
        SettingsDocument.Parse("f", Encoding.UTF8.GetBytes(yaml)).Read(Shape, warn);
}
