using System.Text;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Kinds.Pods;
using Kapell.Kinds.Views;
using Kapell.Machinery;
using Kapell.Machinery.Decoding;
using Kapell.Machinery.Patches;
using Kapell.Machinery.Views;
using Xunit;

namespace Kapell.Kube.Tests.Machinery;

/// <summary>Tests edits through views, with System.Text.Json's tree and writer as the judges.</summary>
public sealed class ViewEditTests
{
    private static readonly string[] Names = ["a", "spec", "name", "containers", "é\"\n", .. Enumerable.Range(0, 4).Select(i => $"k{i}")];

    private static readonly string[] Values =
        ["null", "1", "\"a\\n\"", "{}", "[]", """[{"name":"a"},2]""", $"{{{Many(50, static i => $"\"k{i}\":{{}}")}}}"];

    [Fact]
    public void Random_edits_of_views_and_of_the_tree_add_up()
    {
        Prng random = new(1);
        RandomObjects objects = new(seed: 1);
        for (int round = 0; round < 300; round++)
        {
            JsonObject expected = objects.Next(PodView.Schema);
            using IndexedObject pod = new(JsonBytes.Of(expected), PodView.Schema.OpenValue);
            for (int step = 0; step < 60; step++)
            {
                Edit(expected, pod.Root, random);
                byte[]? seen = random.NextInt(0, 20) switch
                {
                    0 => pod.Bytes,
                    1 => pod.Pack(),
                    2 => JsonBytes.Of(pod.Tree),
                    3 when pod.EditTree().Remove("a") == expected.Remove("a") => pod.Bytes,
                    _ => null,
                };
                Assert.True(seen?.SequenceEqual(JsonBytes.Of(expected)) != false, $"round {round}, step {step}");
            }

            Assert.Equal(Text(JsonBytes.Of(expected)), Text(pod.Bytes));
        }
    }

    [Fact]
    public void Setting_a_field_adds_the_objects_above_it_and_keeps_unknown_fields()
    {
        using IndexedObject pod = Pod("""{"later":[1, 2],"spec":null}""");
        PodSecurityContextView context = pod.As<PodView>().Spec.SecurityContext;

        context.SeccompProfile.Type.Set("a");
        context.SeccompProfile.Type.Default("b");

        Assert.Equal("""{"later":[1, 2],"spec":{"securityContext":{"seccompProfile":{"type":"a"}}}}""", Text(pod.Bytes));
    }

    [Fact]
    public void An_edit_that_would_be_lost_throws()
    {
        using IndexedObject pod = Pod("""{"spec":{"ephemeralContainers":[{}],"os":{"name":"a"}}}""");
        PodSpecView spec = pod.As<PodView>().Spec;
        TextView removed = spec.Os.Name;
        spec.Os.Json.Remove();

        Assert.Throws<InvalidOperationException>(() => removed.Set("b"));
        Assert.Throws<InvalidOperationException>(() => PodContainers.Of(spec)[0].Image.Set("b"));
        pod.EditTree();
        Assert.Throws<IndexOutOfRangeException>(() => spec.NodeName.Set("b"));
    }

    [Fact]
    public void A_caller_with_a_tree_finds_the_defaults_in_the_nodes_that_it_holds()
    {
        JsonObject container = [], pod = new() { ["spec"] = new JsonObject { ["ephemeralContainers"] = new JsonArray(container) } };

        IndexedObject.Edit(pod, PodView.Schema.OpenValue, PodDefaults.Pod);

        Assert.Equal("File", container.Text("terminationMessagePolicy"));
        Assert.Same(pod, container.Root);
    }

    [Theory]
    [InlineData("""{"data":{"a":"\b\f\n\r\t\"\\<>&'+`~"}}""")]
    [InlineData("""{"d\u0061ta":{"\u003c\/":"\u003c\/","é😀":"é😀\u007f\\u"}}""")]
    [InlineData("\n{\"data\"\n:{\"a\":\"\u007f\"},\"metadata\":{\n}}\n")]
    public void A_decoded_body_is_spelled_as_the_writer_would(string body)
    {
        using IndexedObject decoded = ObjectDecoder.Index(Encoding.UTF8.GetBytes(body), ConfigMapView.Schema, out _);

        Assert.Equal(Text(JsonBytes.Of(JsonNode.Parse(body)!)), Text(decoded.Bytes));
    }

    [Fact]
    public void A_long_list_is_merged_by_its_keys()
    {
        const int Count = 50_000;
        static string Volumes(Func<int, int> name) => $"{{\"spec\":{{\"volumes\":[{Many(Count, i => $"{{\"name\":\"{name(i)}\"}}")}]}}}}";

        JsonObject merged = StrategicMergePatch.Apply(
            JsonNode.Parse(Volumes(static i => i))!.AsObject(), Encoding.UTF8.GetBytes(Volumes(static i => Count - i - 1)), PodView.Schema);

        Assert.Equal(Volumes(static i => Count - i - 1), merged.ToJsonString());
    }

    private static string Many(int count, Func<int, string> item) => string.Join(',', Enumerable.Range(0, count).Select(item));

    private static string Text(byte[] json) => Encoding.UTF8.GetString(json);

    private static IndexedObject Pod(string json) => new(Encoding.UTF8.GetBytes(json), PodView.Schema.OpenValue);

    /// <summary>Makes one change at the same random place of a tree and of its view.</summary>
    private static void Edit(JsonNode node, JsonView view, Prng random)
    {
        List<JsonView> children = [.. view];
        int at = random.NextInt(0, children.Count + 1);
        byte[] value = Encoding.UTF8.GetBytes(Values[random.NextInt(0, Values.Length)]);
        if (at < children.Count && node[at] is (JsonObject or JsonArray) and { } inner && random.Chance(0.8))
        {
            Edit(inner, children[at], random);
        }
        else if (at < children.Count && random.Chance(0.3))
        {
            (node as JsonObject)?.RemoveAt(at);
            (node as JsonArray)?.RemoveAt(at);
            children[at].Remove();
        }
        else if (node is JsonArray items)
        {
            items.Insert(at, JsonNode.Parse(value));
            children.Insert(at, view.Add(value));
            if (at < children.Count - 1)
            {
                view.SetItems(children);
            }
        }
        else
        {
            string name = at < children.Count && random.Chance(0.5) ? children[at].Name : Names[random.NextInt(0, Names.Length)];
            node[name] = JsonNode.Parse(value);
            view.FieldOrNull(name).SetJson(value);
        }
    }
}
