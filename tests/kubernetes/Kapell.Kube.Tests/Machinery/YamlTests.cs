using System.Text;
using System.Text.Json.Nodes;
using Kapell.Machinery;
using Kapell.Machinery.Yaml;
using Xunit;

namespace Kapell.Kube.Tests.Machinery;

public sealed class YamlTests
{
    [Theory]
    [InlineData("a: yes\nb: \"yes\"\nc: 010\nd: 0x1F\ne: 1.5\nf: ~\ng: 1Gi\nh: '5'",
        """{"a":true,"b":"yes","c":8,"d":31,"e":1.5,"f":null,"g":"1Gi","h":"5"}""")]
    [InlineData("80: x\ny: z\n1_000: a", """{"80":"x","true":"z","1000":"a"}""")]
    [InlineData("base: &b {x: 1, z: 2}\nmine:\n  <<: *b\n  z: 3", """{"base":{"x":1,"z":2},"mine":{"z":3,"x":1}}""")]
    [InlineData("- a\n- [b, {c: d}]", """["a",["b",{"c":"d"}]]""")]
    [InlineData("t: |\n  one\n  two\n", """{"t":"one\ntwo\n"}""")]
    [InlineData("d:\n  t: |\n    \n    in: |\n      \n      x\n", """{"d":{"t":"\nin: |\n  \n  x\n"}}""")]
    public void Yaml_becomes_the_json_kubernetes_sees(string yaml, string json) =>
        Assert.Equal(json, Encoding.UTF8.GetString(YamlToJson.ToUtf8(Encoding.UTF8.GetBytes(yaml), out _)));

    /// <summary>For some of these inputs, the YAML library throws exceptions other than its own exception type.</summary>
    [Theory]
    [InlineData("name: n1\n[\uFFFDta-dir: GqyX/tmp/x\nlis'en-en-")]
    [InlineData("name: n1\n? ]")]
    [InlineData("a: [")]
    public void Malformed_yaml_is_a_bad_request(string yaml) =>
        Assert.Equal(400, Assert.Throws<StatusException>(() => YamlToJson.ConvertAll(Encoding.UTF8.GetBytes(yaml))).Code);

    [Fact]
    public void Documents_of_a_stream_are_split_and_empty_ones_left_out() =>
        Assert.Equal(["{\"a\":1}", "{\"b\":2}"],
            YamlToJson.ConvertAll("---\na: 1\n---\n---\nb: 2\n"u8).Select(d => d!.ToJsonString()));

    [Fact]
    public void Aliases_may_not_blow_a_document_up()
    {
        StringBuilder bomb = new("a0: &a0 [x,x,x,x,x,x,x,x,x,x]\n");
        for (int i = 1; i < 10; i++)
        {
            bomb.Append($"a{i}: &a{i} [{string.Join(',', Enumerable.Repeat("*a" + (i - 1), 10))}]\n");
        }

        StatusException e = Assert.Throws<StatusException>(() => YamlToJson.ConvertAll(Encoding.UTF8.GetBytes(bomb.ToString())));
        Assert.Contains("excessive aliasing", e.Status.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Depth_is_bounded() =>
        Assert.Equal(400, Assert.Throws<StatusException>(() => YamlToJson.ConvertAll(Encoding.UTF8.GetBytes(new string('[', 500)))).Code);

    [Theory]
    [InlineData("a: \"one\ntwo\"\n", """{"a":"one two"}""")]
    [InlineData("a:\n  - b: \"one\ntwo\"\n", """{"a":[{"b":"one two"}]}""")]
    [InlineData("a: {b: \"c\nd\"}\n", """{"a":{"b":"c d"}}""")]
    [InlineData("a: [b,\nc]\nd: e", """{"a":["b","c"],"d":"e"}""")]
    [InlineData("a: {\n\"b\": 1,\n\"c\": [\n2\n]\n}\n", """{"a":{"b":1,"c":[2]}}""")]
    [InlineData("t: |\n  it's \"\n  [\nm: don't # it's\na: \"x\ny\"", """{"t":"it's \"\n[\n","m":"don't","a":"x y"}""")]
    public void Quoted_texts_and_flow_collections_may_continue_in_the_first_column(string yaml, string json) =>
        Assert.True(JsonNode.DeepEquals(JsonNode.Parse(json), YamlToJson.Convert(Encoding.UTF8.GetBytes(yaml), out _)),
            YamlToJson.Convert(Encoding.UTF8.GetBytes(yaml), out _)?.ToJsonString());

    [Fact]
    public void Deeply_indented_text_with_many_lines_does_not_grow_without_bound()
    {
        string yaml = new string(' ', 100_000) + "- \"" + string.Concat(Enumerable.Repeat("\nx", 200_000)) + "\"";
        Assert.Throws<StatusException>(() => YamlToJson.Convert(Encoding.UTF8.GetBytes(yaml), out _));
    }

    [Theory]
    [InlineData("a: 1\nb:\n\tc: d\n", "yaml: line 3: found a tab where only spaces may indent")]
    [InlineData("a: \"b\n", "yaml: line 1: ")]
    public void An_error_names_the_line(string yaml, string message) =>
        Assert.Contains(message, Assert.Throws<StatusException>(() => YamlToJson.Convert(Encoding.UTF8.GetBytes(yaml), out _)).Message,
            StringComparison.Ordinal);

    [Fact]
    public void Text_in_another_encoding_is_refused_with_its_line() => Assert.Contains("line 2: the text is not UTF-8",
        Assert.Throws<StatusException>(() => YamlToJson.Convert([.. "a: b\nc: Z"u8, 0xFC, .. "rich"u8], out _)).Message,
        StringComparison.Ordinal);

    [Fact]
    public void A_duplicate_key_is_reported_with_its_line()
    {
        YamlToJson.Convert("a: 1\nb:\n  c: 1\n  c: 2\n"u8, out List<string> duplicates);
        Assert.Equal(["line 4: key \"c\" already set in map"], duplicates);
    }
}
